// java -cp holdfast.jar:jna.jar AsyncExampleKt https://HOST:PORT ca.pem < recovery-code
import java.io.File
import java.security.KeyFactory
import java.security.KeyPair
import java.security.KeyPairGenerator
import java.security.Signature
import java.security.spec.ECGenParameterSpec
import java.security.spec.X509EncodedKeySpec
import javax.crypto.KeyAgreement
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.runBlocking
import uniffi.holdfast.*

/** Uses two pairs of P-256 keys through Java's cryptography API, which also serves the Android Keystore. */
class JavaKeys(private val signing: KeyPair, private val agreement: KeyPair) : DeviceKeys {
    override suspend fun sign(message: ByteArray): ByteArray = Signature.getInstance("SHA256withECDSA").run {
        initSign(signing.private)
        update(message)
        sign()
    }

    override suspend fun agree(peer: ByteArray): ByteArray = KeyAgreement.getInstance("ECDH").run {
        val header = agreement.public.encoded.dropLast(POINT_BYTES).toByteArray()
        init(agreement.private)
        doPhase(KeyFactory.getInstance("EC").generatePublic(X509EncodedKeySpec(header + peer)), true)
        generateSecret()
    }

    suspend fun protection() = Protection.outside(this, point(signing), point(agreement))

    private fun point(pair: KeyPair) = pair.public.encoded.takeLast(POINT_BYTES).toByteArray()
}

/** An encoded public key ends with its uncompressed point. */
private const val POINT_BYTES = 65

/** The events of a wallet, for as long as the flow is collected. */
fun SharedWallet.events() = flow { watch().use { while (true) emit(it.next() ?: return@flow) } }

/** Key-value calls go to the cluster, so only one caller can delete a version. */
suspend fun redeemTicket(store: KeyValue) {
    val issued = store.put("tickets/1", "issued".toByteArray())
    val paid = store.putIf("tickets/1", "paid".toByteArray(), issued)
    for (entry in store.list("tickets/", after = null, limit = 10u).entries) {
        println("${entry.name} ${entry.value.decodeToString()}")
    }
    try {
        store.deleteIf("tickets/1", issued)
    } catch (error: SdkException.Refused) {
        println(error.code)
    }
    store.deleteIf("tickets/1", paid)
    check(store.get("tickets/1") == null && !store.delete("tickets/1"))
}

fun main(args: Array<String>) = runBlocking {
    val cluster = Cluster(Settings(args[0].split(","), File(args[1]).readText()), deadlines = null)
    val generator = KeyPairGenerator.getInstance("EC").apply { initialize(ECGenParameterSpec("secp256r1")) }
    val protection = JavaKeys(generator.generateKeyPair(), generator.generateKeyPair()).protection()
    val options = RecoverOptions("Kotlin", KeptDevices(all = true))
    val wallet = cluster.recovery(readln()).run(Storage.directory("wallet"), protection, options)

    // A second copy of this device, in memory, counts a visit.
    val copy = cluster.load(wallet.save(), protection)
    copy.transact(object : TransactionBody {
        override suspend fun run(transaction: Transaction) = transaction.use {
            val visits = it.get("visits")?.body?.decodeToString()?.toInt() ?: 0
            it.put(Record("visits", "${visits + 1}".toByteArray()))
        }
    })
    redeemTicket(copy.keyValue())
    copy.shutdown()

    wallet.events().first { "visits" in it.changed }
    println("visits ${wallet.get("visits").body.decodeToString()}")
    wallet.shutdown()
}

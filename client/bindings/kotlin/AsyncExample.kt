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
    copy.shutdown()

    wallet.events().first { "visits" in it.changed }
    println("visits ${wallet.get("visits").body.decodeToString()}")
    wallet.shutdown()
}

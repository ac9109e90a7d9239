# python example.py https://HOST:PORT ca.pem < recovery-code
import asyncio
import sys
from pathlib import Path

from holdfast.aio import Cluster, KeptDevices, Protection, Record, RecoverOptions, Settings, Storage


async def main(cluster: Cluster, code: str) -> None:
    options = RecoverOptions(device_name="Python", keep=KeptDevices(all=True))
    async with await cluster.recovery(code).run(Storage.memory(), Protection.file_mode(), options) as wallet:
        await wallet.put_edited(Record(name="greeting", body=b"hello from Python"), read=None)
        await wallet.push()

        for info in wallet.list():
            if info.record:
                print(info.record.name, len(info.record.body))


settings = Settings(endpoints=sys.argv[1].split(","), ca_pem=Path(sys.argv[2]).read_text())
asyncio.run(main(Cluster(settings), input()))

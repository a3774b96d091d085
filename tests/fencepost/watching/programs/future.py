import asyncio

from fencepost import watch


class Lock(asyncio.Lock):
    def acquire(self):  # answers with a future, as tornado.locks.Lock does
        return asyncio.ensure_future(super().acquire())


async def main():
    await asyncio.wait([watch(Lock(), key="k").acquire()])


asyncio.run(main())

from small import FileLike, in_thread, use

from fencepost import watch

one, other = watch(FileLike(), key="k"), watch(FileLike(), key="k")


@one
def work():
    in_thread(lambda: use(other))


work()

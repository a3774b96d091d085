import os
import threading

from small import use

from fencepost import watch

use(watch(threading.Lock(), key=os.fsdecode(b"caf\xe9")))  # the name of a file, in Latin-1

"""celery-redbeat's lock, which lets one scheduler at a time send tasks. A completed tick counts as a grant."""

from _access import redis_url
from celery import Celery, beat
from celery.signals import beat_init
from redbeat import RedBeatScheduler


class Redbeat:
    server = "redis"
    packages = ["celery-redbeat==2.1.0", "celery==5.2.7", "redis==5.3.1"]
    python = "<3.12"  # celery 5.2 uses an entry point API that 3.12 removed
    unpromised = ["answers", "timely"]

    def __init__(self, server):
        self.url = redis_url(server)

    def acquire(self, key, lease_s, wait_s):
        options = {"redbeat_redis_url": self.url, "redbeat_lock_key": key, "redbeat_lock_timeout": lease_s}
        app = Celery(broker="memory://")
        app.conf.update(beat_max_loop_interval=1, **options)
        service = beat.Service(app, scheduler_cls=RedBeatScheduler)
        beat_init.send(sender=service)  # as `celery beat` does at startup
        service.scheduler.tick()
        return service.scheduler

    def release(self, scheduler):
        scheduler.close()

"""Locks with a known bug, correct ones beside them, and the cases that tell them apart.

    python -m tests.fencepost.locktest.recorded_locks STORE [NAME...]

tests them on real servers and replaces their recordings, which `test_recorded_locks` replays. Do that after changing
one of these cases: only a live run shows that it still provokes its bug.
"""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.fencepost.locktest import replay

SUBTLE = "tests/fencepost/locktest/subtle_locks"
UNSEEN, REPORTS = "bench/unseen_locks", "bench/public_reports"
#: A test with few cases mostly waits.
JOBS = 4

#: Each broken lock of the adapter `planted`, and the request that its failure has to name.
BROKEN = {
    "WatchdogDies": "EVAL",
    "ExistsThenSet": "SET",
    "SetThenExpire": "PEXPIRE",
    "FailsOpen": "SET",
    "RetriesBlindly": "SET",
    "PlainDelete": "DEL",
    "GetThenDelete": "DEL",
    "SwallowsReleaseError": "EVAL",
    "GetThenRenew": "SET",
    "LostWakeup": "SUBSCRIBE",
}

#: By recording: the arguments of `fencepost test`.
LOCKS = {
    "WatchdogDies": "planted:WatchdogDies -k hold.EVAL*.drop-re",
    "ExistsThenSet": "planted:ExistsThenSet -k acquire.SET.hold-request",
    "SetThenExpire": "planted:SetThenExpire -k acquire.PEXPIRE.kill -k acquire.PEXPIRE.drop-request",
    "FailsOpen": "planted:FailsOpen -k acquire.SET.drop-request",
    "RetriesBlindly": "planted:RetriesBlindly -k acquire.SET.drop-reply",
    "PlainDelete": "planted:PlainDelete -k overrun",
    "SwallowsReleaseError": "planted:SwallowsReleaseError -k release.EVAL*.drop-request",
    "GetThenRenew": "planted:GetThenRenew -k renew.SET.hold-request",
    "LostWakeup": "planted:LostWakeup -k wait.SUBSCRIBE.hold-request",
    "CorrectRenew": "planted:CorrectRenew -k renew.EVAL -k acquire.SET",
    "crashing": f"{SUBTLE}/crashing.py -k acquire.SET.hold-reply",
    "odd": f"{SUBTLE}/odd.py -k acquire.create-KEY.error-reply",
    "pid_25": f"{SUBTLE}/pid_25.py -k acquire.truncate*error-reply",
    "racy-free": f"{SUBTLE}/racy.py -k contend-free",
    "racy-expired": f"{SUBTLE}/racy.py -k contend-expired",
    "token-first": f"{SUBTLE}/token_first.py -k hold-request.rival-passes",
    "open-on-500": f"{SUBTLE}/open_on_500.py -k acquire.*.error-reply",
    "k8s-patch": f"{SUBTLE}/k8s_lease.py:PatchWithoutVersion -k contend",
    "k8s-correct": f"{SUBTLE}/k8s_lease.py:Correct -k contend",
    "k8s-error-page": f"{SUBTLE}/k8s_lease.py:ParsesErrors -k hold.GET*leases.error-",
    "k8s-survives-errors": f"{SUBTLE}/k8s_lease.py:Correct -k hold.*leases.error-",
    "null-is-a-grant": f"{SUBTLE}/null_is_a_grant.py -k error-reply",
    "GivesUpAGrant": f"{SUBTLE}/late.py:GivesUpAGrant -k deadline",
    "EntersAfterTenSeconds": f"{SUBTLE}/late.py:EntersAfterTenSeconds -k wait-11s",
    "CrossesReplies": f"{SUBTLE}/late.py:CrossesReplies -k thread-other-key",
    "dogpile-handover": f"{SUBTLE}/dogpile_redis.py -k handover",
    "pglocks": f"{SUBTLE}/pglocks_atomic.py -k exception",
    "slots": f"{SUBTLE}/slots.py:Two -k overrun",
    "semaphore-stale": f"{SUBTLE}/semaphore_stale.py -k overrun",
    "pals-pool": f"{SUBTLE}/pals_pool.py -k threads-holding",
    "aiozk": f"{SUBTLE}/aiozk_lock.py --library-version 0.21.0 -k queue-gives-up",
    "soft-read-write": f"{SUBTLE}/soft_read_write.py -k holder-paused",
    "async-file-lock": f"{SUBTLE}/async_file_lock.py -k wait-unlimited-thread",
    "shared-session": f"{SUBTLE}/pg_pool.py:ReturnsConnection -k threads -k fork-",
    "Flock": f"{SUBTLE}/file_races.py:Flock -k flock-KEY. -k close-KEY.",
    "UnlinksFirst": f"{SUBTLE}/file_races.py:UnlinksFirst -k wait.flock-KEY.hold-request",
    "UnlinksWithFcntl": f"{SUBTLE}/file_races.py:UnlinksWithFcntl -k wait.fcntl-KEY.hold-request",
    "ChecksPath": f"{SUBTLE}/file_races.py:ChecksPath -k acquire-flock-KEY.hold-request.rival-returns",
    "UnlinksLast": f"{SUBTLE}/file_races.py:UnlinksLast -k release.unlink-KEY.hold-request",
    "Lease": f"{SUBTLE}/file_races.py:Lease -k release.unlink -k renew.create-KEY. -k acquire.write",
    "ReleasesUnguarded": f"{SUBTLE}/file_races.py:ReleasesUnguarded -k release.unlink-KEY.hold-request",
    "RenewsUnguarded": f"{SUBTLE}/file_races.py:RenewsUnguarded -k renew.create-KEY.hold-request",
    "soft-state-file": f"{SUBTLE}/soft_read_write.py --library-version 3.30.2 -k acquire.write-KEY-state.kill",
    "soft-state-files": f"{SUBTLE}/soft_read_write.py --library-version 3.30.2 -k write-KEY-state.kill-elsewhere",
    "any-owner": f"{SUBTLE}/any_owner/my_lock.py -k basic-checks -k release.UPDATE.hold-request -k holder-paused",
    "no-deadline": f"{SUBTLE}/no_deadline/my_lock.py -k clock-forward -k holder-[cr] -k hold.UPDATE.hold-re",
    "Atomic": f"{SUBTLE}/late_expiry.py:Atomic -k er-lease",
    "GetThenExpire": f"{SUBTLE}/late_expiry.py:GetThenExpire -k renew-PEXPIRE.*er-lease",
    "ContenderCapsExpiry": f"{SUBTLE}/late_expiry.py:ContenderCapsExpiry -k refused-PEXPIRE.*longer-lease",
    "retried-renewal": f"{SUBTLE}/retried_renewal.py:Atomic -k renew.*.hold-late",
    "retried-watchdog": f"{SUBTLE}/retried_renewal.py:Watchdog -k hold.*.hold-late",
    "Overwrites": f"{SUBTLE}/retried_renewal.py:Overwrites -k renew.SET.hold-late -k renew.SET.hold-request",
    "WatchdogOverwrites": f"{SUBTLE}/retried_renewal.py:WatchdogOverwrites -k hold.SET.hold-late -k hold.SET.hold-req",
    "retried-election": f"{SUBTLE}/retried_renewal.py:Election -k hold.*.hold-late -k callback -k holder-paused",
    "ElectionOverwrites": f"{SUBTLE}/retried_renewal.py:ElectionOverwrites -k hold.SET.hold-late",
    "lock-delay": f"{SUBTLE}/lock_delay.py:Correct -k at-expiry",
    "FreesNextHolder": f"{SUBTLE}/lock_delay.py:FreesNextHolder -k at-expiry.release",
    "RenewalKeepsDelay": f"{SUBTLE}/lock_delay.py:RenewalKeepsDelay -k at-expiry.renew",
    "ComparesClients": f"{SUBTLE}/lock_delay.py:ComparesClients -k at-expiry.reacquire",
    "permit-delay": f"{SUBTLE}/lock_delay.py:Semaphore -k at-expiry",
    "FreesNextPermit": f"{SUBTLE}/lock_delay.py:FreesNextPermit -k at-expiry.release",
    "session-delay": f"{SUBTLE}/lock_delay.py:Session -k at-expiry",
    "FreesNextSession": f"{SUBTLE}/lock_delay.py:FreesNextSession -k at-expiry.release",
    "PerClientLease": f"{SUBTLE}/client_lease.py -k mixed-leases -k er-lease",
    "Pooled": f"{SUBTLE}/habits.py:Pooled -k contend-free -k renewals -k old-client -k reuse",
    "ExitHook": f"{SUBTLE}/habits.py:ExitHook -k ttl-0acq-1end",
    "GrowingLease": f"{SUBTLE}/habits.py:GrowingLease -k renewals",
    "LoadsScriptOnce": f"{SUBTLE}/habits.py:LoadsScriptOnce -k old-client",
    "ReturnsObjects": f"{SUBTLE}/habits.py:ReturnsObjects -k reuse",
    "FailStop": f"{SUBTLE}/habits.py:FailStop -k holder- -k hold.EVAL*.drop-re",
    "ChecksThenJoins": f"{SUBTLE}/habits.py:ChecksThenJoins -k acquire.HLEN.pause -k acquire.EXEC.pause",
    "CountsGrants": f"{SUBTLE}/habits.py:CountsGrants -k acquire.SET.pause",
    "aioredis_1016": f"{REPORTS}/aioredis_1016.py -k try",
    "round1-lock04": f"{UNSEEN}/round1/lock04.py -k wait.*lock*.hold-request -k release.unlink*.hold-request",
    "round1-lock18": f"{UNSEEN}/round1/lock18.py -k holder-cut-off",
    "round1-lock06": f"{UNSEEN}/round1/lock06.py -k queue-gives -k waiter-killed",
    "round2-lock08": f"{UNSEEN}/round2/lock08.py -k stale-replies",
    "round2-lock16": f"{UNSEEN}/round2/lock16.py -k holder-paused",
    "round2-lock20": f"{UNSEEN}/round2/lock20.py -k server-restart",
    "round2-lock02": f"{UNSEEN}/round2/lock02.py -k reacquires",
    "round2-lock03": f"{UNSEEN}/round2/lock03.py -k asked",
    "round2-lock05": f"{UNSEEN}/round2/lock05.py -k never-free",
    "round2-lock12": f"{UNSEEN}/round2/lock12.py -k wait-briefly",
    "round2-lock13": f"{UNSEEN}/round2/lock13.py -k reacquires",
    "round2-lock13-subsecond": f"{UNSEEN}/round2/lock13.py -k subsecond-lease",
    "checks-existence": f"{SUBTLE}/checks_existence.py -k refused.SET.drop -k wait.SET.drop -k deadline",
    "rounds-lease": f"{SUBTLE}/mylock.py -k fractional",
    "aioredlock_43": f"{SUBTLE}/aioredlock_43.py -k renew -k overrun",
    "tooz_1708836": f"{SUBTLE}/tooz_1708836.py -k wait-unlimited -k wait-past-lease -k disk-stall",
    "mongolock_3": f"{SUBTLE}/mongolock_3.py -k wait-past -k no-fault -k disk-stall -k rolling-restart",
    "forked-flock": f"{SUBTLE}/forked_flock.py -k fork-",
    "filelock_551-empty": f"{SUBTLE}/filelock_551.py -k write-KEY-lock.hold-request",
    "filelock_562": f"{SUBTLE}/filelock_562.py --lease 2s -k hold.utime*error-reply -k hold.open*error-reply",
    "cashews_locked": f"{SUBTLE}/cashews_locked.py --lease 2s -k wait",
    "redis_py_489": f"{REPORTS}/redis_py_489.py -k thread -k object",
    "coredis": f"{SUBTLE}/coredis_lock.py -k exception -k acquire.SET.drop-reply",
    "whole-seconds": f"{SUBTLE}/mysql_row.py:WholeSeconds",
    "portalocker_115": f"{REPORTS}/portalocker_115.py -k wait",
    "walrus_110": f"{REPORTS}/walrus_110.py -k holder-killed -k fractional",
    "filelock_601": f"{REPORTS}/filelock_601.py -k acquire.write-KEY-lock.error-reply",
    # Its deadlock depends on the order of the waiters, so recording it may take several attempts.
    "kazoo_649": f"{REPORTS}/kazoo_649.py -k contend-waiting -k refused.delete.drop-request",
    "kazoo_649-queue": f"{REPORTS}/kazoo_649.py -k sequence.0acq-0q",
    "filelock_640": f"{REPORTS}/filelock_640.py -k cancel",
    "python_redis_lock_35": f"{REPORTS}/python_redis_lock_35.py -k wait-unlimited -k holder-paused",
    "redis_py_621": f"{REPORTS}/redis_py_621.py",
    "redis_rate_limiters_7": f"{REPORTS}/redis_rate_limiters_7.py -k holder-killed",
    "redis_py_498": f"{REPORTS}/redis_py_498.py -k try -k wait-11s -k waiter-overtaken",
}


def record(name, store):
    adapter, *options = LOCKS[name].split()
    command = [sys.executable, "-m", replay.__name__, "test", adapter, *options, "--quiet", f"--store={store / name}"]
    done = subprocess.run(command, cwd=replay.ROOT, capture_output=True, text=True, check=False)
    print(f"{name}: exit code {done.returncode}\n{done.stdout}{done.stderr}", flush=True)
    if done.returncode in (0, 1):
        replay.record(name, adapter, (store / name / "latest").resolve(), {})
    return done.returncode in (0, 1)


if __name__ == "__main__":
    folder, *names = sys.argv[1:]
    with ThreadPoolExecutor(JOBS) as pool:
        recorded = list(pool.map(lambda name: record(name, Path(folder).resolve()), names or LOCKS))
    sys.exit(not all(recorded))

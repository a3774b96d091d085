"""Simulated node clocks, which convert between virtual time and clock readings."""

from __future__ import annotations

from cluster.places.base import ClockSetting

#: Clocks start at random readings up to this, so that nothing can rely on comparing them across nodes.
START_MAX_NS = 10**15


class SimClock:
    """A clock with its own start and rate, which can be skewed. Times are in nanoseconds."""

    __slots__ = ("_base", "_last", "_monotonic", "_offset", "_rate", "_started_ahead")

    def __init__(self, start_ns: int, *, monotonic: bool) -> None:
        """If `monotonic`, hold the last reading after a backward step until the clock catches up."""
        self._monotonic = monotonic
        self._last = start_ns
        self._offset = start_ns  # the offset from virtual time at `_base`
        self._base = 0
        self._rate = 1.0
        self._started_ahead = start_ns

    def read(self, now: int) -> int:
        reading = now + self._offset if self._rate == 1.0 else self._raw(now)
        if self._monotonic:
            if reading < self._last:
                return self._last
            self._last = reading
        return reading

    def _raw(self, now: int) -> int:
        if self._rate == 1.0:
            return now + self._offset
        return self._base + self._offset + int((now - self._base) * self._rate)

    def moment(self, reading: int, now: int) -> int:
        """Return the virtual time at which the clock will show `reading`, assuming that its rate does not change.

        Return `now` if the clock has already reached `reading`.
        """
        if reading <= self.read(now):
            return now
        missing = reading - self._raw(now)
        if self._rate == 1.0:
            return now + missing
        return now + int(missing / self._rate) + 1

    def shift(self, setting: ClockSetting, now: int) -> None:
        self._offset = self.read(now) + setting.step_ns - now
        self._base, self._rate = now, setting.rate

    def remove_skew(self, now: int) -> None:
        """Remove all skew. A monotonic clock keeps any time that it has gained."""
        ahead = self.read(now) - now
        self._offset = max(ahead, self._started_ahead) if self._monotonic else self._started_ahead
        self._base, self._rate = now, 1.0

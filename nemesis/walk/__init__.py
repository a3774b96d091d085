"""Random faults that follow the cluster instead of a timer: `{fault: random, pace: cluster}`."""

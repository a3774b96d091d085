"""The recorded clusters as the independent test of entries reads them."""

import msgspec

from tests.fencepost.diagnosis import fact_check, recorded_clusters

NAMES = sorted(path.name.removesuffix(".json.xz") for path in recorded_clusters.RECORDED.iterdir())


def raw_run(name):
    recording = recorded_clusters.load(name)
    cited = [call.index for call in recording.violation()[0].operations]
    return fact_check.Run(msgspec.to_builtins(recording.events), (), cited, promises=recording.promises.to_dict())

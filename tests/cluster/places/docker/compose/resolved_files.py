"""Parts of a project in the form to which Compose resolves them."""

import yaml


def volume(source, target, **more):
    return {"type": "volume", "source": source, "target": target, **more}


def resolved(text):
    services = yaml.safe_load(text)
    for service in services.values():
        service["depends_on"] = {name: {"condition": "service_started"} for name in service.get("depends_on", ())}
    return {"services": services}

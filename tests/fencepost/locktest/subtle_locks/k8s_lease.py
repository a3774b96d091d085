"""Leader election on a Kubernetes Lease, through the REST API."""

import datetime
import json
import math
import time
import uuid

import requests
import urllib3


class Correct:
    server = "kubernetes"
    packages = ["requests==2.34.2"]

    def __init__(self, server):
        urllib3.disable_warnings()
        self.url = f"https://{server.host}:{server.port}/apis/coordination.k8s.io/v1/namespaces/default/leases"
        self.http = requests.Session()
        self.http.trust_env, self.http.verify = False, False
        self.http.headers["Authorization"] = "Bearer fencepost"

    def replace(self, key, old, spec, timeout):
        return self.http.put(f"{self.url}/{key}", json={"metadata": old["metadata"], "spec": spec}, timeout=timeout).ok

    def attempt(self, key, me, lease_s, seen):
        """Take or renew the lease. Another holder's lease ends when it has not changed for its duration."""
        now = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec = {"holderIdentity": me, "leaseDurationSeconds": math.ceil(lease_s), "renewTime": now}
        reply = self.http.get(f"{self.url}/{key}", timeout=lease_s / 6)
        if reply.status_code == 404:
            return self.http.post(self.url, json={"metadata": {"name": key}, "spec": spec}, timeout=lease_s / 6).ok
        reply.raise_for_status()
        old = reply.json()
        if seen.get("spec") != old["spec"]:
            seen.update(spec=old["spec"], at=time.monotonic())
        if old["spec"]["holderIdentity"] != me and time.monotonic() < seen["at"] + old["spec"]["leaseDurationSeconds"]:
            return False
        return self.replace(key, old, spec, lease_s / 6)

    def campaign(self, key, lease_s, started, stopped):
        me, seen, renewed = uuid.uuid4().hex, {}, None
        while True:
            began = time.monotonic()
            try:
                won = self.attempt(key, me, lease_s, seen)
            except requests.RequestException:
                won = False
            if won and time.monotonic() - began < lease_s / 2:
                if renewed is None:
                    started()
                renewed = began
            elif renewed is not None and time.monotonic() - renewed > lease_s / 2:
                return stopped()
            time.sleep(lease_s / 8)


class PatchWithoutVersion(Correct):
    """Mistake: the lease is patched without its resourceVersion, so two candidates can both take it."""

    def replace(self, key, old, spec, timeout):
        headers = {"Content-Type": "application/merge-patch+json"}
        return self.http.patch(f"{self.url}/{key}", json={"spec": spec}, headers=headers, timeout=timeout).ok


class ParsesErrors(Correct):
    """Mistake: an error is taken to be JSON, so a gateway's page ends the campaign, and the leader is not stopped."""

    def attempt(self, *arguments):
        try:
            return super().attempt(*arguments)
        except requests.HTTPError as error:
            print(json.loads(error.response.text)["message"])
            return False

"""The quick mode: runs the operator's Jobs in the guest with runc, without a kubelet or a control plane.

Images, commands, variables, mounts and namespaces come from the Job. Resource limits and restarts are left out.
"""

import io
import itertools
import json
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any

from nodewright.agent.revert_contract import MODES
from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright_spec
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads.configmaps import node_metadata, package_configmap
from nodewright.workloads.confirmations import confirmation_job, with_members, with_protection
from nodewright.workloads.interrupt_jobs import interrupt_job
from nodewright.workloads.jobs import stage_job
from tests.vm.guest import Guest
from tests.vm.images import Images

Volumes = Mapping[str, Mapping[str, str]]
"""The data of ConfigMaps and Secrets, by their names."""

_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_PROPAGATION = {None: "rprivate", "HostToContainer": "rslave", "Bidirectional": "rshared"}
_NAMESPACES = {"pid": "hostPID", "ipc": "hostIPC", "network": "hostNetwork", "uts": "hostNetwork", "mount": None}


@dataclass(frozen=True)
class Result:
    """The exit code of the last container that ran, and the output of all."""

    code: int
    log: str


class Quick:
    """Runs one Job at a time."""

    def __init__(self, guest: Guest, images: Images) -> None:
        self.guest, self.images = guest, images
        self._unpacked: dict[str, tuple[str, list[str]]] = {}
        self._numbers = itertools.count()
        self._capabilities = [f"CAP_{name.upper()}" for name in guest.sh("setpriv --list-caps").split()]
        # An overlay keeps the SELinux domain of its mounter, which for a pod is containerd and not `mount`.
        self._mount = "runcon $(id -Z) mount" if guest.exists("/sys/fs/selinux/enforce") else "mount"

    def package(self, name: str, steps: Mapping[str, Any], *, version: str = "1.0.0", **spec: Any) -> dict[str, Any]:
        """Build a package's image as `Images.package` does, and return the package as a NodeWright lists it."""
        return {"version": version, "image": self.images.package(name, version, steps=steps), **spec}

    def stage(
        self,
        stage: str,
        name: str,
        package: Mapping[str, Any],
        *,
        generation: int = 1,
        secrets: Volumes | None = None,
        check: bool = True,
        change: str = "",
    ) -> Result:
        """Run the Job of a stage, such as `apply` or `interrupt`. `name` names both the NodeWright and its package.

        `change` identifies an unconfirmed change. With it, the stage may also be `confirm` or `hold`.
        """
        spec = parse_nodewright_spec({"packages": {name: package}})
        assert isinstance(spec, NodeWrightSpec), spec
        cr, parsed = CR(meta=ObjectMeta(name=name, uid="uid", generation=generation), spec=spec), spec.packages[name]
        node = Node(metadata=ObjectMeta(name=self.guest.name, uid="node-uid"))
        settings = PlanSettings(agent_image=self.images.agent())
        entry = Entry(
            name=name,
            version=parsed.version,
            stage=Stage.CONFIG if stage in MODES else Stage(stage),
            state=State.IN_PROGRESS,
            generation=generation,
            interrupt_pending=parsed.interrupt is not None,
            unconfirmed=change,
        )
        common = {"cr": cr, "package_name": name, "package": parsed, "entry": entry, "node": node, "settings": settings}
        if stage in ("interrupt", "uninstall-interrupt"):
            job = interrupt_job(**common, order=0, stage=entry.stage, interrupt=parsed.interrupt, run="run")
            job = with_members(job, cr, [entry])
        elif stage in MODES:
            job = confirmation_job(cr=cr, entry=entry, mode=stage, run="run", node=node, settings=settings)
        else:
            job = stage_job(**common, order=0)
            job = with_protection(job, cr, parsed, entry, settings) if change else job
        configmaps = (package_configmap(cr, name, parsed, settings), node_metadata(cr, node, settings))
        result = self.run(job, {**{each["metadata"]["name"]: each["data"] for each in configmaps}, **(secrets or {})})
        assert not check or result.code == 0, result.log
        return result

    def run(self, job: Mapping[str, Any], volumes: Volumes) -> Result:
        """Run the Job's init containers, which do all its work, until one fails."""
        pod, number = job["spec"]["template"]["spec"], next(self._numbers)
        folder = f"/run/quick/{number}"
        files, sources = {}, {}
        script = [f"exec 2>&1; set -e; mkdir -p {folder}; cd {folder}; tar -xm"]
        for volume in pod["volumes"]:
            sources[volume["name"]] = volume.get("hostPath", {}).get("path", f"{folder}/{volume['name']}")
            files |= {f"{volume['name']}/{path}": text for path, text in _files(volume, volumes).items()}
        script.append(f"mkdir -p {' '.join(sources)}")
        for index, container in enumerate(pod["initContainers"]):
            files[f"{index}/config.json"] = json.dumps(self._bundle(pod, container, sources, volumes))
            layers = f"lowerdir={self._unpack(container['image'])[0]},upperdir=upper,workdir=work"
            script += [
                f"cd {folder}/{index}; mkdir upper work rootfs; {self._mount} -t overlay -o {layers} overlay rootfs",
                f"code=0; runc run quick-{number}-{index} </dev/null || code=$?",
                "umount -l rootfs; [ $code = 0 ] || exit $code",
            ]
        done = self.guest.attempt("\n".join(script), stdin=_archive(files))
        return Result(done.returncode, done.stdout + done.stderr)

    def _bundle(self, pod: Any, container: Any, sources: Mapping[str, str], volumes: Volumes) -> dict[str, Any]:
        """Return runc's configuration for a privileged container."""
        assert container["securityContext"]["privileged"]
        command = container.get("command") or self._unpack(container["image"])[1]
        variables = {"PATH": _PATH} | {each["name"]: _value(each, volumes) for each in container.get("env", [])}
        mounts = [
            {"destination": "/proc", "type": "proc", "source": "proc"},
            {"destination": "/dev", "type": "tmpfs", "source": "tmpfs"},
            {"destination": "/sys", "type": "sysfs", "source": "sysfs"},
        ]
        for mount in container["volumeMounts"]:
            options = ["rbind", _PROPAGATION[mount.get("mountPropagation")], "ro" if mount.get("readOnly") else "rw"]
            source = str(PurePosixPath(sources[mount["name"]], mount.get("subPath", "")))
            mounts.append({"destination": mount["mountPath"], "type": "bind", "source": source, "options": options})
        return {
            "ociVersion": "1.0.2",
            "root": {"path": "rootfs"},
            "mounts": mounts,
            "process": {
                "args": [*command, *container.get("args", [])],
                "env": [f"{name}={value}" for name, value in variables.items()],
                "cwd": "/",
                "capabilities": dict.fromkeys(("bounding", "effective", "permitted"), self._capabilities),
            },
            "linux": {
                "namespaces": [{"type": kind} for kind, shared in _NAMESPACES.items() if not pod.get(shared)],
                "rootfsPropagation": "rslave",
                "resources": {"devices": [{"allow": True, "access": "rwm"}]},
            },
        }

    def _unpack(self, image: str) -> tuple[str, list[str]]:
        """Return the image's folder in the guest and its entry point. Each tag is copied once."""
        if image not in self._unpacked:
            folder = f"/var/lib/quick/{len(self._unpacked)}"
            archive, entry_point = self.images.export(image)
            self.guest.unpack(archive, folder)
            self._unpacked[image] = folder, entry_point
        return self._unpacked[image]


def _files(volume: Any, volumes: Volumes) -> dict[str, str]:
    if "projected" in volume:
        return {path: text for each in volume["projected"]["sources"] for path, text in _files(each, volumes).items()}
    source = volume.get("configMap") or volume.get("secret")
    if source is None:
        return {}
    name = source.get("name") or source["secretName"]
    if source.get("optional") and name not in volumes:
        return {}
    data = volumes[name]
    return {item["path"]: data[item["key"]] for item in source["items"]} if "items" in source else dict(data)


def _value(variable: Any, volumes: Volumes) -> str:
    if "valueFrom" not in variable:
        return variable.get("value", "").replace("$$", "$")
    (reference,) = variable["valueFrom"].values()
    return volumes[reference["name"]][reference["key"]]


def _archive(files: Mapping[str, str]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, text in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(text.encode())
            archive.addfile(member, io.BytesIO(text.encode()))
    return buffer.getvalue()

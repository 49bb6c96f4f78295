"""The host's file system below ROOT_MOUNT, and what is copied onto it (AGT-1, AGT-2)."""

import errno
import os
import shutil
import stat
from pathlib import Path

import pytest

from nodewright.agent.arguments import parse
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host
from nodewright.agent.main import run
from nodewright.agent.shutdown import Shutdown
from tests.unit.agent.rig import COPY_DIR, Rig, data, flag, step


@pytest.fixture
def host(tmp_path: Path) -> Host:
    (tmp_path / "root").mkdir()
    return Host(str(tmp_path / "root"))


@pytest.mark.parametrize(
    ("path", "expected"),
    [("/a/b", "a/b"), ("a/b", "a/b"), ("/../../a", "a"), ("/a/./b/../c/", "a/c"), ("//a", "a"), ("/", "")],
)
def test_a_path_stays_below_the_root_mount(host: Host, path: str, expected: str) -> None:
    assert host.path(path) == host.root / expected


@pytest.mark.parametrize(
    ("target", "expected"),
    [("/data", "data/x"), ("data", "data/x"), ("../../../data", "data/x"), ("/l2", "deep/er/x"), ("/", "x")],
)
def test_links_are_followed_as_the_host_would(host: Host, target: str, expected: str) -> None:
    (host.root / "l2").symlink_to("/deep/er")
    (host.root / "link").symlink_to(target)
    assert host.path("/link/x") == host.root / expected


def test_links_in_a_circle_are_an_error(host: Host) -> None:
    (host.root / "a").symlink_to("b")
    (host.root / "b").symlink_to("a")
    with pytest.raises(AgentError, match="too many symbolic links"):
        host.path("/a/x")


def files(host: Host, tmp_path: Path) -> Path:
    source = tmp_path / "source"
    (source / "etc/new").mkdir(parents=True)
    (source / "etc/new").chmod(0o750)
    (source / "etc/new/program").write_text("new")
    (source / "etc/new/program").chmod(0o755)
    (source / "etc/link").symlink_to("/somewhere/else")
    (host.root / "etc").mkdir()
    return source


def test_modes_and_links_are_copied_and_what_is_there_stays(host: Host, tmp_path: Path) -> None:
    """AGT-2."""
    source = files(host, tmp_path)
    (host.root / "etc").chmod(0o711)
    (host.root / "etc/hosts").write_text("hosts")
    assert host.copy_tree(source, "/") == 2
    assert (host.root / "etc/new/program").read_text() == "new"
    assert stat.S_IMODE((host.root / "etc/new/program").stat().st_mode) == 0o755
    assert stat.S_IMODE((host.root / "etc/new").stat().st_mode) == 0o750
    assert stat.S_IMODE((host.root / "etc").stat().st_mode) == 0o711, "the host's own directory is left alone"
    assert (host.root / "etc/link").readlink() == Path("/somewhere/else")
    assert (host.root / "etc/hosts").read_text() == "hosts"


def test_a_file_that_is_the_same_is_left_alone_and_another_replaced(host: Host, tmp_path: Path) -> None:
    """By another file, so that a program that is running keeps its own."""
    source = files(host, tmp_path)
    host.copy_tree(source, "/")
    program = host.root / "etc/new/program"
    inode = program.stat().st_ino
    assert host.copy_tree(source, "/") == 0
    assert program.stat().st_ino == inode
    with program.open() as running:
        program.chmod(0o700)
        assert host.copy_tree(source, "/") == 1
        assert running.read() == "new"
    assert not list(host.root.rglob(".*"))


def test_a_device_behind_a_link_of_the_host_stays_a_device(host: Host, tmp_path: Path) -> None:
    """AGT-2: the unit of the package is masked on the host by a link to /dev/null, which all other programs need."""
    (host.root / "dev").mkdir()
    os.mkfifo(host.root / "dev/null")
    (host.root / "etc").mkdir()
    (host.root / "etc/demo.service").symlink_to("/dev/null")
    (tmp_path / "package").mkdir()
    (tmp_path / "package/demo.service").write_text("[Service]")
    assert host.copy_tree(tmp_path / "package", "/etc") == 0
    assert (host.root / "dev/null").is_fifo()
    assert (host.root / "etc/demo.service").is_symlink()


def test_a_copy_is_on_the_disk_before_it_takes_the_place_of_the_hosts_file(
    host: Host, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """AGT-8: a loss of power leaves the old content or the new one, not an empty file."""
    source = files(host, tmp_path)
    synced: set[int] = set()
    replace = Path.replace

    def renamed(self: Path, target: Path) -> Path:
        assert self.is_symlink() or self.stat().st_ino in synced
        return replace(self, target)

    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))
    monkeypatch.setattr(Path, "replace", renamed)
    assert host.copy_tree(source, "/") == 2


def test_a_copy_takes_no_label_along(host: Host, tmp_path: Path) -> None:
    """AGT-2: with SELinux a file in /etc that has the label of /var/lib may not be read by the service it is for."""
    (tmp_path / "package").mkdir()
    source = tmp_path / "package/unit.service"
    source.write_text("[Service]")
    try:
        os.setxattr(source, "user.label", b"var_lib_t")
    except OSError as error:
        pytest.skip(f"this file system keeps no attributes: {error}")
    host.copy_tree(tmp_path / "package", "/etc")
    assert "user.label" not in os.listxattr(host.root / "etc/unit.service")


def test_a_file_that_is_replaced_keeps_its_owner_and_its_label(
    host: Host, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """AGT-2: as if it had been written to; its mode is the package's."""
    owned: list[tuple[int, int]] = []
    monkeypatch.setattr(os, "chown", lambda _, user, group: owned.append((user, group)))
    monkeypatch.setattr("nodewright.agent.host._LABEL", "user.label")
    source = files(host, tmp_path)
    old = host.root / "etc/new/program"
    old.parent.mkdir()
    old.write_text("old")
    try:
        os.setxattr(old, "user.label", b"net_conf_t")
    except OSError as error:
        pytest.skip(f"this file system keeps no attributes: {error}")
    expected = old.stat()
    assert host.copy_tree(source, "/") == 2
    assert owned == [(expected.st_uid, expected.st_gid)]
    assert os.getxattr(old, "user.label") == b"net_conf_t"
    assert (old.read_text(), stat.S_IMODE(old.stat().st_mode)) == ("new", 0o755)


def test_a_python_that_knows_no_attributes_replaces_files_too(
    host: Host, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """AGT-8: older ones on musl, as in an Alpine image."""
    monkeypatch.delattr(os, "setxattr")
    monkeypatch.delattr(os, "getxattr")
    source = files(host, tmp_path)
    (host.root / "etc/new").mkdir()
    (host.root / "etc/new/program").write_text("old")
    assert host.copy_tree(source, "/") == 2


def test_a_file_where_a_directory_is_and_the_other_way_round_is_an_error(host: Host, tmp_path: Path) -> None:
    source = files(host, tmp_path)
    (host.root / "etc/new").write_text("")
    with pytest.raises(AgentError, match="/etc/new is a file on the host but a directory in the package"):
        host.copy_tree(source, "/")
    (host.root / "etc/new").unlink()
    (host.root / "etc/new/program").mkdir(parents=True)
    with pytest.raises(AgentError, match="/etc/new/program is a directory on the host but a file in the package"):
        host.copy_tree(source, "/")


def legacy(rig: Rig, monkeypatch: pytest.MonkeyPatch, *arguments: str) -> int:
    monkeypatch.setattr("nodewright.agent.arguments.LEGACY_ROOT_MOUNT", str(rig.root))
    return run(parse(arguments), rig.environment, Shutdown())


def test_the_form_without_root_mount_copies_the_packages_files_itself(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """AGT-1: SKYHOOK_DATA_DIR, over what is there."""
    rig.package({"config": [{"name": "a", "path": "a.sh", "on_host": False}]})
    image = tmp_path / "skyhook-package"
    rig.copy_dir.rename(image)
    rig.environment["SKYHOOK_DATA_DIR"] = str(image)
    for _ in range(2):
        assert legacy(rig, monkeypatch, "config", COPY_DIR) == 0
    assert rig.ran == ["a.sh", "a.sh"]


def test_a_data_directory_that_is_not_there_is_told(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """AGT-1; an interrupt needs no files."""
    rig.environment["SKYHOOK_DATA_DIR"] = "/not/there"
    assert legacy(rig, monkeypatch, "config", COPY_DIR) == 1
    assert "SKYHOOK_DATA_DIR /not/there is not a directory" in capsys.readouterr().err
    assert legacy(rig, monkeypatch, "interrupt", COPY_DIR, data("no_op")) == 0


@pytest.mark.parametrize("what", ["file", "flag"])
def test_a_full_disk_is_told_in_a_sentence_and_left_as_it_was(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    """AGT-1: exit code 1, and no half of a file that keeps the disk full."""
    rig.package({"apply": [step("a")]}, root_files={"etc/tuning.conf": "level = 3"} if what == "file" else {})
    if what == "file":

        def copy(_: Path, target: Path) -> None:
            target.write_text("lev")
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), "source", None, str(target))

        monkeypatch.setattr(shutil, "copyfile", copy)
    else:

        def fsync(descriptor: int) -> None:
            if not stat.S_ISDIR(os.fstat(descriptor).st_mode):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

        monkeypatch.setattr(os, "fsync", fsync)
        rig.environment["SKYHOOK_AGENT_WRITE_LOGS"] = "false"
    result = rig.run("apply")
    assert result.code == 1
    (told,) = [line.partition("nodewright-agent: ")[2] for line in result.err.splitlines()]
    assert told.endswith(": No space left on device")
    named = rig.root / "etc/tuning.conf" if what == "file" else rig.flags_dir / "tuning/1.2.3" / flag("a.sh")
    assert told.startswith(str(named))
    assert list(named.parent.iterdir()) == []

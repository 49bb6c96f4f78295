"""A rollback on a real host (full mode)."""


def test_the_rollback_of_a_host_package_restores_the_earlier_values(world, guest):
    """RBK-3, RBK-4: the version stays the same, so only the rollback's own generation tells the runs apart."""

    def apply(swappiness, **files):
        listed = [{"path": f"/etc/rollback-{name}", "content": text} for name, text in files.items()]
        host = {"sysctls": {"vm.swappiness": swappiness}, "files": listed}
        world.apply("back", packages={"tuning": {"version": "1.0.0", "host": host}})
        world.wait_complete("back", within=900)

    def values():
        return guest.sh("sysctl -n vm.swappiness; cat /etc/rollback-*").split()

    apply("11", a="good\n")
    apply("99", a="bad\n", b="added\n")
    assert values() == ["99", "bad", "added"]

    world.plugin("rollback", "back", "-y")
    world.wait("the rollback to end", lambda: "has ended" in str(world.get("nodewright", "back")["status"]), within=900)
    assert values() == ["11", "good"]
    world.delete("back")

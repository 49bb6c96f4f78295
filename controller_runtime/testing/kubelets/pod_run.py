"""One pod on a simulated node, as a pure state machine driven by time.

`advance(now)` makes all state changes that are due, and `wake_at` says when to call `advance` again. `revision`
increases with each change that a real kubelet would report. This module does no I/O and reads no clock, so tests of
kubelet behaviour take microseconds. `kubelets.kubelets` supplies the time and sends the API writes, and `pod_status`
renders the status.
"""

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from controller_runtime.testing.kubelets.container_run import ContainerRun, Phase, Termination
from controller_runtime.testing.kubelets.images import NodeImages, is_image
from controller_runtime.testing.kubelets.pod_view import (
    INSPECT,
    PULL,
    Container,
    LivePod,
    Pod,
    asks_for_reboot,
    labels_of,
    pulled_package,
)
from controller_runtime.testing.kubelets.timing import (
    KILLED,
    LOST,
    NEVER,
    REJECTED_IN_SHUTDOWN,
    TERMINATED_BY_SIGNAL,
    Cause,
    Timing,
)
from controller_runtime.testing.ledger import Event
from controller_runtime.testing.rules import AWAITED_SHUTDOWNS, Kind, Outcome, Step

Recorder = Callable[["PodRun", Event, ContainerRun | None, str, float], None]


class PodRun:
    """The state of one pod and its containers on a simulated node.

    A container starts only after all init containers before it have succeeded. No container starts while the pod is
    stopping.
    """

    def __init__(
        self,
        pod: Pod,
        *,
        decide: Callable[[Step], Outcome | None],
        record: Recorder,
        timing: Timing | None = None,
        earlier_attempts: int = 0,
        offset: float = 0.0,
        images: NodeImages | None = None,
    ) -> None:
        """Prepare to run a pod.

        Adding `offset` to a `now` argument gives Unix time. `earlier_attempts` is the number of attempts that previous
        pods of the same Job made.
        """
        self.pod = pod
        self.uid = pod.metadata.uid
        self.labels = labels_of(pod)
        self.timing = timing or Timing()
        self.offset = offset
        self.earlier_attempts = earlier_attempts
        self._images = images or NodeImages()
        self._decide = decide
        self._record = record
        self._inits = [self._new(container, init=True) for container in pod.spec.init_containers]
        self._mains = [self._new(container, init=False) for container in pod.spec.containers]
        self._work = self._work_container()
        self.acknowledged_at: float | None = None
        self.never_acknowledged = False
        self.refusal: tuple[str, str] | None = None
        self.cause: Cause | None = None
        self.disrupted = False
        self.ended = False
        self.sandbox_seen = False
        self.volumes_missing = False
        self.reboot_wanted = False
        self.reboot_outcome = Outcome()
        """The `Outcome` that requested the reboot. It says how the node shuts down and whether it boots again."""
        self._reboot_pending = any(
            run.spec.name == "interrupt" and asks_for_reboot(run.spec.args) for run in self.containers
        )
        self.deletion_wanted = False
        self.revision = 0
        self.wake_at = -NEVER
        self._kill_at = NEVER
        self._kill_by = NEVER
        reason = "PodInitializing" if self._inits else "ContainerCreating"
        for run in self.containers:
            run.show_waiting(reason)

    @property
    def containers(self) -> Iterator[ContainerRun]:
        """Init containers, then main containers."""
        yield from self._inits
        yield from self._mains

    @property
    def inits(self) -> list[ContainerRun]:
        """The init containers in their order."""
        return self._inits

    @property
    def mains(self) -> list[ContainerRun]:
        """The main containers."""
        return self._mains

    @property
    def attempts(self) -> int:
        """The number of attempts made in this pod: one more than the highest restart count of its containers."""
        return 1 + max((run.restarts for run in self.containers), default=0)

    def advance(self, now: float) -> None:
        """Make all state changes that are due at `now`, and set `wake_at` to the time of the next one."""
        if self.acknowledged_at is None and not self.never_acknowledged:
            self._acknowledge(now)
        if self.acknowledged_at is not None and not self.ended:
            deadline = self.pod.spec.active_deadline_seconds
            if deadline is not None and self.cause is None and self.acknowledged_at + deadline <= now:
                self.stop(now, Cause.DEADLINE, grace=self.pod.spec.termination_grace_period_seconds)
            if self.cause is None:
                self._progress(now)
            if self.cause is not None:  # _progress may have begun an eviction
                self._wind_down(now)
        self.wake_at = self._next_time()

    def stop(self, now: float, cause: Cause, *, grace: float) -> None:
        """Begin stopping the containers.

        A repeated call can only shorten the grace period. Call `advance` afterwards.
        """
        if self.ended or self.never_acknowledged:
            return
        self.cause = self.cause or cause
        self._kill_at = min(self._kill_at, now + min(self.timing.terminate_seconds / self.timing.speed, grace))
        self._kill_by = min(self._kill_by, now + grace)
        self.wake_at = now

    def shut_down(self, now: float) -> None:
        """Stop the pod for a graceful node shutdown, or reject it if it is new. Call `advance` afterwards."""
        if self.ended or self.never_acknowledged or self.cause is not None:
            return
        if self.acknowledged_at is None:
            self.acknowledged_at = now
            self._refuse(*REJECTED_IN_SHUTDOWN, now)
        else:
            self.disrupted = True
            self.stop(now, Cause.SHUTDOWN, grace=self.pod.spec.termination_grace_period_seconds)

    def confirm_reboot(self) -> None:
        """Record that the node has rebooted for this pod's interrupt, so that the pod does not reboot it again."""
        self._reboot_pending = False

    def lose_containers(self, now: float) -> None:
        """End all running containers because the node rebooted or lost power.

        The pod ends if it has `restartPolicy: Never` or is being stopped. Otherwise the pod restarts from its first
        container.
        """
        if self.acknowledged_at is None or self.ended:
            return
        for run in self.containers:
            if run.phase is Phase.RUNNING or run.termination is not None:
                self._reboot_pending = False  # the agent noted the boot ID when it started, and now finds another
            if run.phase is Phase.RUNNING:
                lost = Termination(exit_code=LOST, reason="Unknown", started_at=run.started_at, finished_at=now)
                self._end(run, lost, "lost", now)
        if self.cause is not None or self.pod.spec.restart_policy == "Never":
            self._finish()
            return
        for run in self.containers:
            run.phase, run.retry_at, run.back_off = Phase.WAITING, now, 0.0

    def let_end(self, now: float) -> None:
        """Make the containers that a `hang` rule keeps running succeed now. Call `advance` afterwards."""
        for run in self.containers:
            if run.phase is Phase.RUNNING and run.outcome.kind is Kind.HANG:
                run.outcome, run.ends_at = Outcome(kind=Kind.REBOOT if self._reboots(run) else Kind.SUCCEED), now

    def vanish(self, now: float) -> None:
        """Kill the running containers of a force-deleted pod, and report nothing."""
        for run in self.containers:
            if run.phase is Phase.RUNNING:
                self._end(run, Termination(exit_code=KILLED, reason="Error"), f"killed:{Cause.GONE}", now)
        self.ended = True

    def resume(self, live: LivePod, *, now: float, acknowledged_at: float) -> None:
        """Continue from the pod status that a previous kubelet process wrote.

        Terminated containers stay terminated. Running containers are timed as if they had started now.
        """
        self.acknowledged_at = acknowledged_at
        if any(old.state.running or old.state.terminated for old in live.status.init_container_statuses):
            # The volumes were mounted before the first container ran, so their sources no longer matter.
            self.volumes_missing = False
        status = {old.name: old for old in (*live.status.init_container_statuses, *live.status.container_statuses)}
        for run in self.containers:
            old = status.get(run.spec.name)
            if old is None:
                continue
            run.restarts = old.restart_count
            self._reboot_pending = self._reboot_pending and not run.restarts
            run.attempt = self.earlier_attempts + run.restarts + 1
            if old.state.terminated is not None:
                ended = old.state.terminated
                run.phase = Phase.TERMINATED
                run.termination = Termination(
                    exit_code=ended.exit_code, reason=ended.reason, started_at=acknowledged_at, finished_at=now
                )
            elif old.state.running is not None:
                run.outcome = self._outcome(run, run.attempt)
                self._run(run, now)
                run.observe_at = NEVER
            run.show(self.offset)
        self.sandbox_seen = True

    def _new(self, container: Container, *, init: bool) -> ContainerRun:
        return ContainerRun(spec=container, init=init, pod_uid=self.uid)

    def _work_container(self) -> str:
        stage = self.labels.stage
        if stage == PULL:
            return ""
        runs = [*self._inits, *self._mains]
        for run in runs:
            if run.spec.name == "interrupt" or (stage and run.spec.name.endswith(f"-{stage}")):
                return run.spec.name
        return runs[0].spec.name if runs else ""

    def _step(self, run: ContainerRun | None, attempt: int) -> Step:
        labels, pod = self.labels, self.pod
        name = "" if run is None else run.spec.name
        first = run is not None and run is (self._inits or self._mains)[0]
        package, version = labels.package, labels.version
        if labels.stage == PULL and run is not None:  # a rule about a package's image applies to its container here
            package, version = pulled_package(name), run.spec.image.rpartition(":")[2]
            first = bool(package)
        elif labels.stage == INSPECT:
            package = name.rpartition("-")[0]
        return Step(
            node=pod.spec.node_name,
            pod=pod.metadata.name,
            job=labels.job,
            cr=labels.cr,
            package=package,
            version=version,
            stage=labels.stage,
            container=name,
            attempt=attempt,
            work=name.endswith("-check") if labels.stage == INSPECT else name == self._work,
            first=first,
            reboots=run is not None and self._reboots(run),
            arguments=() if run is None else run.spec.args,
            variables=() if run is None else tuple((each.name, each.value) for each in run.spec.env),
            pulls=run is not None
            and (run.spec.image_pull_policy == "Always" or run.spec.image not in self._images.used),
        )

    def _acknowledge(self, now: float) -> None:
        outcome = self._decide(self._step(None, self.earlier_attempts + 1)) or Outcome()
        if outcome.kind is Kind.NEVER_ACK:
            self.never_acknowledged = True
            return
        self.acknowledged_at = now
        self.revision += 1
        if outcome.kind is Kind.REFUSE_ADMISSION:
            message = outcome.message or f"Pod was rejected: Node didn't have enough resource: {outcome.reason}"
            self._refuse(outcome.reason, message, now)

    def _refuse(self, reason: str, message: str, now: float) -> None:
        self.refusal = (reason, message)
        self._finish()
        self._record(self, Event.REFUSED, None, reason, now)

    def _progress(self, now: float) -> None:
        if self.volumes_missing:
            return
        for run in self._inits:
            if not run.succeeded:
                self._drive(run, now)
                if not run.succeeded:
                    if run.phase is Phase.TERMINATED:  # and not to be restarted
                        self._finish()
                    return
        for run in self._mains:
            self._drive(run, now)
        if all(run.phase is Phase.TERMINATED for run in self._mains):
            self._finish()

    def _drive(self, run: ContainerRun, now: float) -> None:
        for _ in range(3):  # start, end and a first restart without delay may all be due
            if run.phase is Phase.WAITING and run.retry_at <= now:
                self._start(run, now)
            if run.observe_at <= now and (run.phase is Phase.WAITING or run.ends_at > now):
                self._look(run)
            if run.phase is Phase.RUNNING and run.ends_at <= now:
                self._end_by_outcome(run, now)
            if run.phase is not Phase.TERMINATED or not self._restarts(run):
                return
            self._back_off(run, now)

    def _start(self, run: ContainerRun, now: float) -> None:
        run.observe_at = NEVER
        if not is_image(run.spec.image):
            image = run.spec.image
            message = (
                f'Failed to apply default image tag "{image}": '
                f'couldn\'t parse image name "{image}": invalid reference format'
            )
            self._wait(run, "InvalidImageName", message)
            run.retry_at = now + self.timing.mount_retry_seconds / self.timing.speed
            return
        if self._is_pulling(run, now):
            return
        restarts = run.restarts + (run.termination is not None)
        attempt = self.earlier_attempts + restarts + 1
        outcome = self._outcome(run, attempt)
        if outcome.kind is Kind.PULL_FAILURE:
            assert self.acknowledged_at is not None
            since = self.acknowledged_at
            if self.labels.stage == PULL:  # each retry is a new pod
                since = self._images.first_asked_at(run.spec.image, since)
            if outcome.seconds is None or now < since + outcome.seconds:
                self._fail_pull(run, outcome, now)
                return
            outcome = self._default(run)
        if outcome.kind is Kind.CONFIG_ERROR:
            self._wait(run, "CreateContainerConfigError", outcome.message or "configmap not found")
            run.retry_at = now + self.timing.mount_retry_seconds / self.timing.speed
            return
        self._images.used.add(run.spec.image)
        run.outcome, run.attempt, run.restarts = outcome, attempt, restarts
        run.last_termination, run.termination = run.termination, None
        self._run(run, now)
        self._record(self, Event.START, run, "", now)

    def _is_pulling(self, run: ContainerRun, now: float) -> bool:
        """Whether the container has to wait until its image is on the node."""
        pull_of, image = self.timing.pull_of, run.spec.image
        if pull_of is None or not self.labels.cr:
            return False
        run.retry_at = self._images.ready_at(image, now, lambda: pull_of(self.pod.spec.node_name, image))
        if run.retry_at > now and not self.sandbox_seen:
            self.sandbox_seen = True
            self.revision += 1
        return run.retry_at > now

    def _run(self, run: ContainerRun, now: float) -> None:
        seconds = run.outcome.seconds
        if seconds is None or run.outcome.kind is Kind.PULL_FAILURE:
            of = self.timing.step_of
            seconds = self.timing.step_seconds if of is None else of(self._step(run, run.attempt))
        if run.outcome.kind is Kind.HANG:
            seconds = NEVER
        run.phase, run.started_at, run.ends_at = Phase.RUNNING, now, now + seconds
        run.observe_at = now + self.timing.look_seconds / self.timing.speed

    def _reboots(self, run: ContainerRun) -> bool:
        return self._reboot_pending and run.spec.name == "interrupt"

    def _outcome(self, run: ContainerRun, attempt: int) -> Outcome:
        outcome = self._decide(self._step(run, attempt)) or self._default(run)
        return replace(outcome, kind=Kind.REBOOT) if outcome.kind is Kind.SUCCEED and self._reboots(run) else outcome

    def _default(self, run: ContainerRun) -> Outcome:
        """Return the outcome of a container that no rule matches.

        A reboot interrupt reboots the node once per pod. A workload's container runs until it is stopped. Any other
        container succeeds.
        """
        if run.spec.name == "interrupt":
            return Outcome(kind=Kind.REBOOT) if self._reboots(run) else Outcome()
        forever = not run.init and not self.labels.job and self.pod.spec.restart_policy == "Always"
        return Outcome(kind=Kind.HANG) if forever else Outcome()

    def _fail_pull(self, run: ContainerRun, outcome: Outcome, now: float) -> None:
        run.pull_failures += 1
        message = outcome.message or f'failed to pull and unpack image "{run.spec.image}": not found'
        self._wait(run, "ErrImagePull", message)
        run.retry_at = now + self.timing.back_off(run.pull_failures)
        run.observe_at = now + self.timing.look_seconds / self.timing.speed

    def _look(self, run: ContainerRun) -> None:
        run.observe_at = NEVER
        if run.phase is Phase.RUNNING:
            self._show(run)
        elif "terminated" in run.shown["state"]:
            meta, (minutes, seconds) = self.pod.metadata, divmod(run.delay, 60)
            delay = f"{minutes:g}m{seconds:g}s" if minutes else f"{seconds:g}s"
            text = (
                f"back-off {delay} restarting failed container={run.spec.name} "
                f"pod={meta.name}_{meta.namespace}({meta.uid})"
            )
            run.last_termination = run.termination
            self._wait(run, "CrashLoopBackOff", text)
        else:
            failure = run.shown["state"]["waiting"]
            text = f'Back-off pulling image "{run.spec.image}": {failure["reason"]}: {failure["message"]}'
            self._wait(run, "ImagePullBackOff", text)

    def _end_by_outcome(self, run: ContainerRun, now: float) -> None:
        outcome, at = run.outcome, run.ends_at
        ended = Termination(exit_code=0, reason="Completed", started_at=run.started_at, finished_at=at)
        match outcome.kind:
            case Kind.FAIL:
                ended = replace(
                    ended, exit_code=outcome.exit_code, reason=outcome.reason or "Error", message=outcome.message
                )
            case Kind.SUCCEED:
                ended = replace(ended, message=outcome.message)
            case Kind.OOM:
                ended = replace(ended, exit_code=KILLED, reason="OOMKilled")
            case Kind.STATUS_UNKNOWN:
                message = "The container could not be located when the pod was terminated"
                ended = Termination(exit_code=KILLED, reason="ContainerStatusUnknown", message=message)
            case Kind.EVICT:
                run.ends_at = NEVER
                self.disrupted = True
                self.stop(now, Cause.EVICTED, grace=0.0)
                return
            case Kind.REBOOT | Kind.SLOW_SHUTDOWN | Kind.DELAYED_SHUTDOWN | Kind.GRACEFUL_SHUTDOWN | Kind.NEVER_BOOT:
                self.reboot_wanted, self.reboot_outcome = True, outcome
                if outcome.shutdown_seconds is None or outcome.kind in AWAITED_SHUTDOWNS:
                    run.ends_at = NEVER
                    return
            case _:
                pass
        self._end(run, ended, "succeeded" if ended.exit_code == 0 else f"failed:{ended.exit_code}", at)

    def _restarts(self, run: ContainerRun) -> bool:
        policy = self.pod.spec.restart_policy
        return policy != "Never" and (run.failed or (policy == "Always" and not run.init))

    def _back_off(self, run: ContainerRun, now: float) -> None:
        timing = self.timing
        if now - run.started_at >= 2 * timing.back_off_limit_seconds / timing.speed:
            run.back_off = 0.0  # it ran long enough to reset the backoff
        run.delay = run.back_off
        run.back_off = min(max(timing.back_off(1), 2 * run.delay), timing.back_off_limit_seconds / timing.speed)
        run.phase, run.retry_at = Phase.WAITING, now + run.delay
        run.observe_at = now + timing.look_seconds / timing.speed  # until then it reads terminated

    def _wind_down(self, now: float) -> None:
        assert self.cause is not None
        running = [run for run in self.containers if run.phase is Phase.RUNNING]
        if self.cause is Cause.DEADLINE and not running:  # an attempt that waited until its deadline failed, too
            self._record(self, Event.END, None, f"killed:{self.cause}", now)
        for run in running:
            stubborn = run.outcome.stubborn
            kill_at = self._kill_by if stubborn else self._kill_at
            if run.ends_at <= min(now, kill_at):
                self._end_by_outcome(run, now)
            elif kill_at <= now:
                code = KILLED if kill_at >= self._kill_by else TERMINATED_BY_SIGNAL
                killed = Termination(exit_code=code, reason="Error", started_at=run.started_at, finished_at=kill_at)
                if code != KILLED and run.outcome.kind in AWAITED_SHUTDOWNS and run.ends_at == NEVER:
                    killed = replace(killed, exit_code=0, reason="Completed")
                self._end(run, killed, f"killed:{self.cause}", kill_at)
            elif run.observe_at <= now:
                self._look(run)
        if not any(run.phase is Phase.RUNNING for run in running):
            for run in self.containers:
                if run.phase is Phase.WAITING and run.termination is not None:  # in back-off, which is over
                    run.phase = Phase.TERMINATED
                    self._show(run)
            self._finish()

    def _wait(self, run: ContainerRun, reason: str, message: str) -> None:
        """Report a container as waiting, and record that the pod's sandbox exists."""
        before = run.shown
        run.show_waiting(reason, message, offset=self.offset)
        self.sandbox_seen = True
        self.revision += run.shown != before

    def _show(self, run: ContainerRun) -> None:
        run.show(self.offset)
        self.sandbox_seen = True
        self.revision += 1

    def _end(self, run: ContainerRun, termination: Termination, outcome: str, at: float) -> None:
        run.phase, run.termination, run.observe_at = Phase.TERMINATED, termination, NEVER
        self._show(run)
        self._record(self, Event.END, run, outcome, at)

    def _finish(self) -> None:
        self.ended = True
        self.revision += 1

    def _next_time(self) -> float:
        if self.ended or self.acknowledged_at is None:
            return NEVER
        times = []
        for run in self._current():
            if run.phase is Phase.WAITING and self.cause is not None:
                continue  # it never starts, while another container is still stopping
            times.append(run.observe_at)
            if run.phase is Phase.RUNNING:
                times.append(run.ends_at)
                if self.cause is not None:
                    times.append(self._kill_by if run.outcome.stubborn else self._kill_at)
            elif run.phase is Phase.WAITING and not self.volumes_missing:
                times.append(run.retry_at)
        if self.pod.spec.active_deadline_seconds is not None and self.cause is None:
            times.append(self.acknowledged_at + self.pod.spec.active_deadline_seconds)
        return min(times, default=NEVER)

    def _current(self) -> list[ContainerRun]:
        for run in self._inits:
            if not run.succeeded:
                return [run]
        return self._mains

from provision.report.progress import Progress
from provision.runner.events import (
    HostFinished,
    Output,
    PlayStarted,
    Retrying,
    RunFinished,
    Status,
    TaskStarted,
)


def finished(host: str, task: int = 1, status: Status = Status.OK) -> HostFinished:
    return HostFinished(task_id=task, host=host, status=status, result={})


def hosts(progress: Progress) -> list[str]:
    return [entry.host for entry in progress.under_way()]


def started(*task_hosts: str) -> Progress:
    progress = Progress()
    progress.follow(PlayStarted(name="p", hosts=("a", "b")))
    progress.follow(TaskStarted(task_id=1, path="t", module="m", hosts=task_hosts, at=50.0))
    return progress


def test_a_pause_is_listed_only_if_it_asks_no_question() -> None:
    progress = Progress()
    progress.follow(TaskStarted(task_id=1, path="wait", module="pause", hosts=("a",)))
    assert hosts(progress) == []
    progress.follow(Output(task_id=1, host="a", text="pausing for 9 s"))
    assert hosts(progress) == ["a"]


def test_a_host_is_listed_until_it_finishes() -> None:
    progress = started()
    assert hosts(progress) == ["a", "b"]
    progress.follow(finished("a"))
    assert hosts(progress) == ["b"]
    assert progress.under_way()[0].since == 50.0


def test_a_task_can_name_its_hosts() -> None:
    assert hosts(started("b")) == ["b"]


def test_unreachable_hosts_are_not_listed_for_later_tasks() -> None:
    progress = started()
    progress.follow(finished("a", status=Status.UNREACHABLE))
    progress.follow(finished("b"))
    progress.follow(TaskStarted(task_id=2, path="u", module="m"))
    assert hosts(progress) == ["b"]


def test_the_end_of_another_task_is_ignored() -> None:
    progress = started()
    progress.follow(finished("a", task=7))
    assert hosts(progress) == ["a", "b"]


def test_the_last_line_of_output_is_kept() -> None:
    progress = started()
    progress.follow(Output(task_id=1, host="a", text="one\n\x1b[1mtwo\x1b[0m\n\n"))
    progress.follow(Output(task_id=1, host="a", text="\n"))
    progress.follow(Retrying(task_id=1, host="b", attempts=1, retries=3, result={}))
    assert [entry.output for entry in progress.under_way()] == ["two", "t (attempt 2)"]


def test_no_host_is_listed_after_the_run() -> None:
    progress = started()
    progress.follow(RunFinished(recap={}, duration=1.0, exit_code=99))
    assert hosts(progress) == []

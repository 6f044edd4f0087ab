from tests.support.scheduling import next_file

WALL_S = {"live short": 5, "live long": 90, "seeds": 300}
FILES = ["unmeasured", *WALL_S]


def is_real_time(file):
    return file.startswith("live")


def test_foreground_worker_takes_the_longest_live_file_first():
    assert next_file(FILES, False, is_real_time, WALL_S) == "live long"


def test_background_worker_takes_no_live_file():
    assert next_file(FILES, True, is_real_time, WALL_S) == "seeds"
    assert next_file(["live long"], True, is_real_time, WALL_S) is None


def test_background_worker_ends_with_the_live_files_that_mostly_wait():
    waiting = {"live short"}
    live = ["live long", "live short"]

    assert next_file(FILES, True, is_real_time, WALL_S, waiting) == "seeds"
    assert next_file(live, True, is_real_time, WALL_S, waiting) == "live short"

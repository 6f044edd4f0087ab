from protocol.io import short_log


def test_event_of_the_cluster_begins_with_its_sentence():
    entry = {"event": "event", "severity": "info", "text": "Node a joined.", "id": 1062, "term": 1}

    _time, _, rest = short_log.render(None, "info", entry).partition(" ")

    assert rest == "Node a joined. event=1062"


def test_text_cannot_begin_another_line():
    line = short_log.format_line("warning", "a\nb", {"vm": "c\x1b[2J"})

    assert line.endswith(r" warning: 'a\nb' vm='c\x1b[2J'")

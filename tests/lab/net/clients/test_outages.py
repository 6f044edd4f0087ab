from lab.net.clients.outages import OUTAGES_MAX, Outage, OutageLog


def test_clients_that_wait_together_have_one_outage():
    log = OutageLog()
    log.add(1.5, 4)
    log.add(1, 4.5)
    log.add(2, 5)
    log.add(6, 6.05)
    log.add(7, 8, has_ended=False)
    assert log.outages == [Outage(1, 3.5), Outage(7, 1, has_ended=False)]


def test_delay_of_the_clients_themselves_is_not_an_outage():
    log = OutageLog()
    log.tick(1)
    log.tick(3)
    log.add(1, 3)
    assert log.outages == []


def test_full_log_keeps_the_longest_outages():
    log = OutageLog()
    log.add(0, 5)
    for second in range(10, 20 + OUTAGES_MAX):
        log.add(second, second + 0.5)
    assert len(log.outages) == OUTAGES_MAX
    assert log.outages[0] == Outage(0, 5)


def test_incident_has_not_ended_while_one_client_still_waits():
    log = OutageLog()
    log.add(1, 9)
    log.add(5, 10, has_ended=False)

    assert [outage.has_ended for outage in log.outages] == [False]

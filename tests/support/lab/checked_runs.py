"""What the tests of planted bugs share."""

import traceback

from hvlab import Lab, LabError


async def watch_only_the_quorum(lab, for_s=4):
    await lab.expect_always(lambda now: now.has_quorum, for_s=for_s)


async def failure_in_checked_lab(test, topology):
    """Run a test in a checked lab, and return its error as pytest would show it."""
    try:
        async with Lab(topology=topology, relay=True, check=True) as lab:
            await test(lab)
    except (AssertionError, LabError) as error:
        return "".join(traceback.format_exception_only(error))
    return ""

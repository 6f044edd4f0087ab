import os
from concurrent.futures import ThreadPoolExecutor

import pytest


@pytest.mark.slow
def test_fork_beside_a_thread_of_a_test_is_an_error():
    with ThreadPoolExecutor(thread_name_prefix="ours") as pool:
        pool.submit(int).result()

        with pytest.raises(DeprecationWarning, match="ours"):
            if os.fork() == 0:
                os._exit(0)

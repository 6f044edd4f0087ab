import pytest

from protocol.traces.csv_import import import_csv
from protocol.traces.in_use import InUse
from protocol.traces.trace import trace_data


@pytest.mark.parametrize(
    "text",
    [
        "time,page\n0,31\n0.025,32\n0.021,33\n",
        "Writes, by time\n\nPage;Time (ms);Note\n33;25,5;a\n;;\n31;0;\n32;21;b\n",
        "sep=;\n# time_us;page;count\n5000;0x1F;\n30000;0x20;2\n",
        "time_ns\taddress\tbytes\n1700000000000000000\t126976\t8\n"
        "1700000000020000000\t0x20fff\t2\n",
        "time, address, bytes\n 1, 0x1f000, 4KiB\n1.02, 0x20000, 8KiB\n",
        '"time","page"\n"0","31.0"\n"2e-2","32"\n"0.02","33"\n',
    ],
)
def test_usual_spellings_give_the_same_trace(text):
    data = trace_data(import_csv(text, 10_000, InUse.WRITTEN))

    assert data["intervals"] == [[0.01, "31"], [0.02, ""], [0.03, "32-33"]]
    assert (data["in_use"], data["memory_bytes"]) == ("31-33", 1 << 20)


@pytest.mark.parametrize(("in_use", "pages"), [(InUse.ALL, "0-511"), (InUse.NONE, "")])
def test_pages_in_use_follow_the_option(in_use, pages):
    assert trace_data(import_csv("time,page\n0,1\n", 1, in_use, 2 << 20))["in_use"] == pages


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("0,1\n", "no header"),
        ("time,page\n", "no rows"),
        ("time,time_ms,page\n", "line 1.*time, time_ms"),
        ("time,page,pages,bytes\n", "line 1.*pages, bytes"),
        ("time|page\n0|1\n", "no header.*commas, semicolons or tabs"),
        ("time page\n0 1\n", "no header.*commas, semicolons or tabs"),
        ("t,pfn\n0,1\n", "no header.*time.*page or address"),
        ("time,page,is_write\n0,1,0\n", "line 2.*'0'.*read or write"),
        ("note,time,page\n# old,0,1\n", "line 2.*# old"),
        ("```csv\ntime,page\n0,1\n```\n", "line 4.*```"),
        ("time,page\n20ms,1\n", "line 2.*'20ms'.*without a unit"),
        ("time;page\n1.271,5;1\n", "line 2.*thousands"),
        ("time\tpage\n0\t126,976\n", "line 2.*thousands"),
        ("time,page\n0,1\n0,5,2\n", "line 3: 3 values"),
        ('time,page\n"1,234",1\n', "line 2.*ambiguous"),
        ("time;page\n0;1.234\n", "line 2.*'1.234'"),
        ("time,page\n0\n", "line 2.*page"),
        ("time,page\nnan,1\n", "line 2.*'nan'"),
        ("time,page\n0,1\n#DIV/0!,2\n", "line 3.*#DIV/0!"),
        ("time,page\n0,1\n#N/A,2\n", "line 3.*#N/A"),
        ("time;page\n0;1\n####;2\n", "line 3.*####"),
        ("time,page\n0,-1\n", "line 2.*'-1'"),
        ("time,address\n0,0x7fff00000000\n", "line 2.*physical"),
        ("time,page\n0,1\n5000,1\n", "100,000 intervals"),
        ('time,page\n0,"1\n', "line 2"),
    ],
)
def test_invalid_table_is_refused_with_line_and_value(text, named):
    with pytest.raises(ValueError, match=named):
        import_csv(text, 10_000, InUse.ALL)


@pytest.mark.parametrize(
    "text",
    [
        "time,page,access\n0,1,W\n0,2,R\n",
        "time,type,page\n0,store,1\n0,Load,2\n",
    ],
)
def test_reads_are_left_out(text):
    assert trace_data(import_csv(text, 10_000, InUse.WRITTEN))["in_use"] == "1"


@pytest.mark.parametrize(
    "text", ["time,page,what\n0,1,W\n0,2,read\n", "time,page,access\n0,1,W\n0,2,0\n"]
)
def test_row_that_may_be_a_read_is_refused(text):
    with pytest.raises(ValueError, match="line 3"):
        import_csv(text, 10_000, InUse.WRITTEN)

"""The web console, modelled on Failover Cluster Manager. It is a client of the HTTP API.

`server/feed.py` keeps a `model.state.ClusterState` current. Pure functions in `model/` and `views/`
turn that state into menus and panes, `frame/` draws them with NiceGUI, and `dialogs/` has the
commands behind the menu entries. Start reading at `server/app.py` and `frame/page.py`.
"""

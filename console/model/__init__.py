"""What the console knows and offers, as plain data: state, tree, menus and panes. No I/O."""

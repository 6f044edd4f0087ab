"""The window: tree, centre pane, Actions pane, menus, dialogs and theme.

The components in the `.js` files only draw what they are given and report clicks and keys. They
insert all text as text, never as HTML.
"""

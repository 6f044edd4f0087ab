# Zensical's configuration. `python -m tests.rigs.manual.site` adds `nav`.
site_name: hvlab
docs_dir: sources
site_dir: site
strict: true
validation:
  invalid_links: true
  invalid_link_anchors: true

theme:
  font: false # it would be loaded from the internet
  features:
    - content.code.copy
    - navigation.footer
    - search.highlight
    - toc.follow
extra_css:
  - assets/manual.css

plugins:
  - search
  - offline
extra:
  generator: false
  polyfills:
    - assets/iframe-worker.min.js # without it, `offline` loads one from the internet

# Only what GitHub's Markdown has too, so that a page reads the same in the repository.
markdown_extensions:
  - tables
  - toc:
      permalink: true
      slugify: # the anchors that GitHub makes
        object: pymdownx.slugs.slugify
        kwds: { case: lower }
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        # The theme would load Mermaid from the internet for the class `mermaid`.
        - { name: mermaid, class: diagram, format: pymdownx.superfences.fence_div_format }

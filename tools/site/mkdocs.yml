# The manual as a site: `make docs`. hooks.py adds the navigation, and what the pages link to outside of docs/.
site_name: Mezzo
docs_dir: ../../docs
site_dir: ../../site
use_directory_urls: false
strict: true
hooks: [hooks.py]
exclude_docs: README.md # MkDocs would make it the front page, so hooks.py adds it under another name

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # the site loads nothing from other servers
  features: [content.code.copy, navigation.footer, search.highlight]

extra_css: [assets/site.css]
extra_javascript: [assets/mermaid.js]

markdown_extensions:
  - tables
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } } # as on GitHub
  - pymdownx.highlight
  - pymdownx.tasklist
  - pymdownx.escapeall # as on GitHub, a backslash escapes any sign
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

services:
  db: {networks: {back: {aliases: [sql]}}}
  migrate: {networks: [back]}
  app: {networks: [default, back]}
  proxy: {networks: [default, edge]}
networks:
  back: {internal: true}
  edge: {external: true}

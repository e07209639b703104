# For `promtool test rules`: a cluster is fine for 20 minutes, and then everything goes wrong.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'mezzo_master_elected{job="mezzo"}', values: '1x20 0x30'}
      - {series: 'mezzo_registrar_log_ensemble_reachable{job="mezzo"}', values: '3x20 2x30'}
      - {series: 'mezzo_registrar_log_ensemble_size{job="mezzo"}', values: '3x51'}
      - {series: 'mezzo_master_uptime_secs{job="mezzo"}', values: '0+60x20 50-1x30'}
      - {series: 'up{job="mezzo"}', values: '1x20 0x30'}
      - {series: 'mezzo_problems{job="mezzo"}', values: '0x20 1x30'}
      - {series: 'mezzo_master_slaves_active{job="mezzo"}', values: '10x20 8x30'}
      - {series: 'mezzo_master_tasks_lost{job="mezzo"}', values: '0x20 5+5x30'}
      - {series: 'mezzo_master_tasks_dropped{job="mezzo"}', values: '0x51'}
      - {series: 'mezzo_master_cpus_percent{job="mezzo"}', values: '0.8x20 0.95x30'}
      - {series: 'mezzo_master_mem_percent{job="mezzo"}', values: '0.8x20 0.95x30'}
      - {series: 'mezzo_master_slowest_step_secs{job="mezzo"}', values: '0.1x20 2x30'}
      - {series: 'mezzo_agent_disk_full{job="mezzo"}', values: '0x20 1x30'}
      - {series: 'mezzo_agent_refusing{job="mezzo", cause="disk_full"}', values: '0x20 1x30'}
      - {series: 'mezzo_agent_refusing{job="mezzo", cause="disk_unwritable"}', values: '0x20 1x30'}
      - {series: 'mezzo_plugin_up{job="mezzo"}', values: '1x20 0x30'}
      - {series: 'mezzo_plugin_restarts_total{job="mezzo"}', values: '0x20 1+1x30'}
      - {series: 'mezzo_plugin_contract_violations_total{job="mezzo"}', values: '0x20 1+1x30'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="MezzoNoLeader"}', value: 1}
          - {labels: '{alertname="MezzoMasterMissing"}', value: 1}
          - {labels: '{alertname="MezzoMasterRestarting"}', value: 1}
          - {labels: '{alertname="MezzoDaemonDown"}', value: 1}
          - {labels: '{alertname="MezzoUnhealthy"}', value: 1}
          - {labels: '{alertname="MezzoAgentsMissing"}', value: 1}
          - {labels: '{alertname="MezzoTasksLost"}', value: 1}
          - {labels: '{alertname="MezzoCPUsNearlyUsedUp"}', value: 1}
          - {labels: '{alertname="MezzoMemoryNearlyUsedUp"}', value: 1}
          - {labels: '{alertname="MezzoMasterSlow"}', value: 1}
          - {labels: '{alertname="MezzoDiskFull"}', value: 1}
          - {labels: '{alertname="MezzoAgentRefusesTasks"}', value: 1}
          - {labels: '{alertname="MezzoPluginDown"}', value: 1}
          - {labels: '{alertname="MezzoPluginRestarting"}', value: 1}
          - {labels: '{alertname="MezzoPluginBroken"}', value: 1}

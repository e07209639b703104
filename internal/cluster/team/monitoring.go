package team

// Monitoring is the team in which `mezzo install monitoring` runs Prometheus. It has no members, so only administrators reach its tasks,
// its volumes and its secrets. The job scheduler gives its tasks the login Metrics.
const Monitoring = "mezzo-monitoring"

// Metrics is the principal with which that Prometheus reads the metrics of all daemons. Its secret comes from Secret.
const Metrics = "mezzo-metrics"

// MetricsClaim is the claim by which policies and job schedulers know Metrics. Its value is "true".
const MetricsClaim = "mezzo.metrics"

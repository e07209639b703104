package team

// Monitoring is the team in which `mezzo install monitoring` runs Prometheus. It has no members, so only administrators can
// access its tasks, volumes and secrets. The job scheduler gives this team's tasks the credentials of the Metrics principal.
const Monitoring = "mezzo-monitoring"

// Metrics is the principal that the Monitoring team's Prometheus uses to scrape all daemons. The Secret function derives its secret.
const Metrics = "mezzo-metrics"

// MetricsClaim is the claim that identifies the Metrics principal to policies and job schedulers. Its value is "true".
const MetricsClaim = "mezzo.metrics"

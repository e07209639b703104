package clusternet

// ReportName is the name of the shared document that holds the Report. The document's owner is the constant [Name].
const ReportName = "report"

// Report lists the network's problems. The plugin on the leading master collects them from the agents, and names the machine
// in each. These problems don't make any plugin unhealthy, because an agent with a broken tunnel can still run tasks.
type Report struct {
	Problems []string `json:"problems,omitempty"`
	// Warnings are problems that don't stop the network from working.
	Warnings []string `json:"warnings,omitempty"`
}

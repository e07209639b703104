package clusternet

// ReportName is the name of the shared document that holds the Report. The document's owner is the constant [Name].
const ReportName = "report"

// Report lists the network's problems. Each line names a machine. The plugin on the leading master collects the lines from the
// agents. These problems don't count against a plugin's health, because an agent with a broken tunnel can still run tasks.
type Report struct {
	Problems []string `json:"problems,omitempty"`
	// Warnings are problems that don't stop the network from working.
	Warnings []string `json:"warnings,omitempty"`
}

package clusternet

// ReportName is the name of the shared document with the Report. Its owner is Name.
const ReportName = "report"

// Report says what's wrong with the network, in lines that name their machines. The plugin of the leading master collects it from the
// agents. It's separate from the plugins' health, because an agent whose tunnel doesn't work can still run tasks.
type Report struct {
	Problems []string `json:"problems,omitempty"`
	// Warnings are problems that don't stop the network from working.
	Warnings []string `json:"warnings,omitempty"`
}

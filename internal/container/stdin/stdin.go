// Package stdin defines how a task asks for a standard input without a terminal. Mesos has no field for that. Agents and
// clients share the package, so it imports only the SDK.
package stdin

import mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

// Label with the value true lets clients write to a task's standard input.
const Label = "mezzo.interactive"

// Wanted reports whether a task's labels ask for standard input. If Label is repeated, the last one counts.
func Wanted(labels *mesos.Labels) (wanted bool) {
	for _, l := range labels.GetLabels() {
		if l.GetKey() == Label {
			wanted = l.GetValue() == "true"
		}
	}
	return wanted
}

package jobfile

import (
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/deploy/monitoring"
)

// teamAlerts implements mezzo_team_alerts(TEXT). The result's routes and receivers each continue a list in Alertmanager's configuration.
func teamAlerts(args []cty.Value) (cty.Value, error) {
	text, err := textOf(args[0])
	if err != nil {
		return cty.NilVal, err
	}
	all, err := monitoring.ParseTeamAlerts(text)
	var routes, receivers string
	for _, r := range all {
		routes += "\n  - " + r.Route()
		receivers += "\n  - " + r.Receiver()
	}
	return cty.ObjectVal(map[string]cty.Value{"routes": cty.StringVal(routes), "receivers": cty.StringVal(receivers)}), err
}

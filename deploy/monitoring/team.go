package monitoring

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// maxTeams keeps Alertmanager's configuration within the size of a job.
const maxTeams = 200

// teamEntry matches an entry of the setting team_alerts. Its groups are the fields of a TeamReceiver.
var teamEntry = lazyregexp.New(`^([a-z0-9-]+)=(?:(https?://[^/?#]+.*)|([^@:/]+@[^:/]+))$`)

// TeamReceiver gets the alerts of one team. It has either a Webhook or Mail addresses, which are separated by commas.
type TeamReceiver struct{ Team, Webhook, Mail string }

// ParseTeamAlerts reads the setting team_alerts. Errors leave out the URLs, which may have tokens.
func ParseTeamAlerts(text string) (all []TeamReceiver, _ error) {
	for n, entry := range strings.Fields(text) {
		parts := teamEntry().FindStringSubmatch(entry)
		switch {
		case parts == nil:
			return nil, fmt.Errorf("entry %d of team_alerts must be TEAM=URL, with http:// or https://, or TEAM=MAIL_ADDRESS", n+1)
		case slices.ContainsFunc(all, func(r TeamReceiver) bool { return r.Team == parts[1] }):
			return nil, fmt.Errorf("team_alerts names the team %s twice; give it one webhook, or addresses separated by commas", parts[1])
		case n == maxTeams:
			return nil, fmt.Errorf("team_alerts can name at most %d teams", maxTeams)
		}
		all = append(all, TeamReceiver{Team: parts[1], Webhook: parts[2], Mail: parts[3]})
	}
	return all, nil
}

// Route returns an item for Alertmanager's list of routes, in YAML. The team's alerts also go on to the routes after it.
func (r TeamReceiver) Route() string {
	return fmt.Sprintf(`{receiver: team-%s, matchers: ['team="%[1]s"'], continue: true}`, r.Team)
}

// Receiver returns an item for Alertmanager's list of receivers, in YAML.
func (r TeamReceiver) Receiver() string {
	if r.Webhook != "" {
		return fmt.Sprintf(`{name: team-%s, webhook_configs: [{url: %q}]}`, r.Team, r.Webhook)
	}
	return fmt.Sprintf(`{name: team-%s, email_configs: [{to: %q, send_resolved: true}]}`, r.Team, r.Mail)
}

package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/deploy/monitoring"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// teamTime is how long to wait for the scheduler to learn about a new team.
const teamTime = 30 * time.Second

// errTeamExists aborts an edit of the teams document when there is nothing to change.
var errTeamExists = errors.New("the team exists")

// enterMonitoringTeam creates the team that runs the monitoring package, unless it exists. The team
// has no members, because a member could mount Prometheus's volume and read every team's metrics.
func (i *installer) enterMonitoringTeam(ctx context.Context) error {
	if i.name != "" {
		return errors.New("the scheduler finds monitoring by its name, so leave out --name")
	}
	if err := checkReceivers(i.values.Values); err != nil {
		return err
	}
	alerted, err := checkTeamAlerts(i.values.Values)
	if err != nil {
		return err
	}
	masters, err := i.logins.Client()
	if err != nil {
		return err
	}
	note := "add team " + team.Monitoring
	err = replica.Edit(ctx, replica.Client{Masters: masters}, replica.Teams, document.Cluster, note, func(d *team.Document) error {
		warnOfUnknownTeams(d, alerted)
		return addMonitoringTeam(d)
	})
	if leader.IsStatus(err, http.StatusForbidden) {
		return fmt.Errorf("only an administrator can install monitoring: %w", err)
	} else if err != nil && !errors.Is(err, errTeamExists) {
		return fmt.Errorf("%s: %w", note, err)
	}
	i.team = team.Monitoring
	warn("Monitoring runs in its own team. To manage it, pass --team %s.", team.Monitoring)
	if i.values.Values["webhook"]+i.values.Values["smtp"] == "" {
		warn("Nobody will get its alerts. To change that, install it again with --set webhook=URL or --set smtp=HOST:PORT.")
	}
	return i.awaitTeam(ctx)
}

func addMonitoringTeam(d *team.Document) error {
	if len(d.Teams) == 0 {
		return errors.New("monitoring needs a cluster from `mezzo cluster init`; for any other, see docs/monitoring.md")
	}
	if _, found := d.Teams[team.Monitoring]; found {
		return errTeamExists
	}
	t := team.New(team.Monitoring)
	t.Networks, t.DefaultNetwork, t.LowPorts = []string{clusternet.Name}, clusternet.Name, new(false)
	t.DNS = false
	d.Teams[team.Monitoring] = t
	d.Removed = slices.DeleteFunc(d.Removed, func(name string) bool { return name == team.Monitoring })
	return nil
}

// awaitTeam waits until the scheduler knows the client's team.
func (i *installer) awaitTeam(ctx context.Context) error {
	for end := time.Now().Add(teamTime); ; {
		err := i.client.Get(ctx, "/v1/secrets", new(any))
		if !leader.IsStatus(err, http.StatusForbidden) || time.Now().After(end) {
			return err
		}
		if err := backoff.Sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

// checkReceivers rejects alert settings that would keep Alertmanager from starting or from sending mail.
func checkReceivers(values map[string]string) error {
	if hook := values["webhook"]; hook != "" {
		if u, err := url.Parse(hook); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return errors.New("webhook must be a URL that begins with http:// or https://")
		}
	}
	server, to, from := values["smtp"], values["mail_to"], values["mail_from"]
	if server+to+from == "" {
		return nil
	}
	if _, port, _ := net.SplitHostPort(server); port == "" || to == "" || from == "" {
		return errors.New("to get mail, set smtp=HOST:PORT, mail_to and mail_from")
	}
	return nil
}

func checkTeamAlerts(values map[string]string) ([]monitoring.TeamReceiver, error) {
	alerted, err := monitoring.ParseTeamAlerts(values["team_alerts"])
	for _, r := range alerted {
		if r.Mail != "" && values["smtp"] == "" {
			return nil, fmt.Errorf("to mail alerts to the team %s, set smtp=HOST:PORT, mail_to and mail_from", r.Team)
		}
	}
	return alerted, err
}

// warnOfUnknownTeams doesn't refuse them, because the stored setting may name a team that has been removed since.
func warnOfUnknownTeams(d *team.Document, alerted []monitoring.TeamReceiver) {
	for _, r := range alerted {
		if _, found := d.Teams[r.Team]; !found {
			warn("team_alerts names the team %s, which doesn't exist.", r.Team)
		}
	}
}

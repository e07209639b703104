package discovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// addPrivate adds a job with one instance, and returns that instance's address. A job of the group pr-1 is a preview.
func addPrivate(t *testing.T, c *job.Change, name string, networks ...job.PrivateNetwork) string {
	t.Helper()
	spec := job.Spec{Name: name, Preview: strings.HasPrefix(name, "pr-1/"), Task: job.Task{Image: "app", PrivateNetworks: networks}}
	if err := spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	if err := spec.ChooseNetwork(job.Site{Default: "cluster"}, nil); err != nil {
		t.Fatal(err)
	}
	spec.Seal()
	ip := fmt.Sprint("10.64.0.", len(c.Instances)+1)
	c.Jobs = append(c.Jobs, &job.Job{Name: name, Versions: []*job.Version{{Number: 1, Spec: spec}}})
	c.Instances = append(c.Instances, &job.Instance{ID: taskOf(name), Job: name, Phase: job.Running, Address: "10.0.0.1", IP: ip})
	return ip
}

func TestNamesFollowPrivateNetworks(t *testing.T) {
	t.Parallel()
	front, back := job.PrivateNetwork{Name: "front"}, job.PrivateNetwork{Name: "back", Internal: true}
	edge := job.PrivateNetwork{Name: "edge", Shared: true}
	var c job.Change
	address := map[string]string{}
	for name, networks := range map[string][]job.PrivateNetwork{
		"shop/proxy": {front, edge},
		"shop/app":   {front, {Name: "back", Internal: true, Aliases: []string{"api"}}},
		"shop/db":    {back},
		"blog/site":  {{Name: "edge", Shared: true, Aliases: []string{"www.example.com", "redis"}}},
		"blog/db":    {back},
		"guest/app":  {{Name: "old_default", Shared: true}},
		"old/cache":  nil,
		"redis":      nil,
		"pr-1/proxy": {front, edge},
		"pr-1/app":   {front},
	} {
		address[name] = addPrivate(t, &c, name, networks...) + " "
	}
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		change(c)
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team})
		for _, c := range []struct{ asker, name, want string }{
			{"shop/app", "db", "shop/db"},
			{"shop/app", "0.db", "shop/db"},
			{"shop/app", "shop-db-1", "shop/db"},
			{"shop/app", "abcdefgh-1.db.shop", "shop/db"},
			{"shop/app", "db.blog", ""},
			{"shop/app", "site", ""},
			{"shop/db", "api", "shop/app"},
			{"shop/db", "redis", ""},
			{"shop/proxy", "api", ""},
			{"shop/proxy", "db", ""},
			{"shop/proxy", "db.shop.team.mezzo.", ""},
			{"shop/proxy", "0.db.shop.team.mezzo.", ""},
			{"shop/proxy", "tasks.db.shop.team.mezzo.", ""},
			{"shop/proxy", "shop-db-1", ""},
			{"shop/proxy", "abcdefgh-1.db.shop", ""},
			{"shop/proxy", "site", "blog/site"},
			{"shop/proxy", "www.example.com", "blog/site"},
			{"shop/proxy", "redis", "redis"},
			{"blog/site", "proxy", "shop/proxy"},
			{"guest/app", "cache", "old/cache"},
			{"redis", "app.shop", "shop/app"},
			{"redis", "db.shop", ""},
			{"redis", "app.pr-1", ""},
			{"pr-1/proxy", "app", "pr-1/app"},
			{"pr-1/proxy", "app.shop", ""},
			{"pr-1/proxy", "site", ""},
			{"pr-1/proxy", "redis", ""},
		} {
			if got := askAs(server, taskOf(c.asker), c.name); got != address[c.want]+"lasting" {
				t.Errorf("%+v: got %q, want the address %q", c, got, address[c.want])
			}
		}
	})
}

func TestNamesDuringAnUpdateToAnInternalNetwork(t *testing.T) {
	t.Parallel()
	var c job.Change
	back := job.PrivateNetwork{Name: "back", Internal: true}
	addPrivate(t, &c, "shop/old")
	addPrivate(t, &c, "shop/worker", back)
	before, after := addPrivate(t, &c, "shop/db"), addPrivate(t, &c, "shop/db", back)
	db, next := c.Jobs[2], c.Jobs[3].Versions[0]
	next.Number, next.Revision = 2, 2
	db.Versions, db.Stable, c.Jobs = append(db.Versions, next), 1, c.Jobs[:3]
	c.Instances[3].ID, c.Instances[3].Revision = "shop_db.abcdefgh-2", 2
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		change(c)
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team})
		for asker, want := range map[string]string{"shop/old": before, "shop/worker": after} {
			if got := askAs(server, taskOf(asker), "db"); got != want+" lasting" {
				t.Errorf("%s got %q, want %s", asker, got, want)
			}
		}
	})
}

package main

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func TestRestoreKeepsTheCurrentSchedulers(t *testing.T) {
	t.Parallel()
	restored := registry.Documents{All: map[string]document.Document{}}
	var current []document.Document
	for _, key := range []document.Key{replica.Schedulers, replica.Teams} {
		restored.All[key.String()] = document.Document{Key: key, Version: 1, Data: []byte("old")}
		current = append(current, document.Document{Key: key, Version: 2, Data: []byte("new")})
	}
	for _, c := range []struct {
		current []document.Document
		want    string
	}{{nil, "old"}, {current, "new"}} {
		keepSchedulers(&restored, c.current)
		schedulers, teams := restored.All[replica.Schedulers.String()].Data, restored.All[replica.Teams.String()].Data
		if string(schedulers) != c.want || string(teams) != "old" {
			t.Errorf("got the %s schedulers and the %s teams, want the %s and the old ones", schedulers, teams, c.want)
		}
	}
}

package main

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func TestRestoreNamesRevocationsAndTokens(t *testing.T) {
	t.Parallel()
	stored := func(key document.Key, value any) document.Document {
		data, _ := json.Marshal(value)
		return document.Document{Key: key, Version: 1, Data: data}
	}
	later := time.Now().Add(time.Hour)
	unused, used := join.Grant{Expires: later, Uses: 1}, join.Grant{Expires: later, Uses: 1, UsedBy: []string{"agent-1"}}
	current := []document.Document{
		stored(join.RevokedKey, join.Revocations{Agents: map[string]time.Time{"agent-2": later}}),
		stored(join.TokensKey, join.Tokens{ByID: map[string]join.Grant{"a": used, "b": unused, "c": unused}}),
	}
	restored := []document.Document{stored(join.TokensKey, join.Tokens{ByID: map[string]join.Grant{"a": unused, "b": unused}})}
	want := []string{
		"agent agent-2 has left or was revoked, and can connect again",
		"join token a was used or revoked, and can be used again",
		"join token c is newer than the backup, and is lost",
	}
	if got := reverted(current, restored); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

func TestOnlyTheRoleGetsItsSecrets(t *testing.T) {
	t.Parallel()
	f := &files{Config{Folder: t.TempDir()}}
	store := fstest.MapFS{"db/password": {Data: []byte("hidden")}, "web/password": {}}
	if err := os.CopyFS(f.Folder, store); err != nil {
		t.Fatal(err)
	}
	if value, err := f.Resolve(t.Context(), secret.ResolveRequest{Role: "db", Name: "password"}); string(value) != "hidden" {
		t.Errorf("role db got %q, %v", value, err)
	}
	for _, role := range []string{"", ".", "web", "web/../db", `web\..\db`, `web/x\..\db`, "DB", "db."} {
		for _, name := range []string{"password", "db/password", "../db/password"} {
			if value, _ := f.Resolve(t.Context(), secret.ResolveRequest{Role: role, Name: name}); len(value) > 0 {
				t.Errorf("role %q got db's secret as %q", role, name)
			}
		}
	}
}

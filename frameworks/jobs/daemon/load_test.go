package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

func TestSchedulerMergesTheLayers(t *testing.T) {
	t.Setenv("DOMAIN", "example")
	dir := t.TempDir()
	path := filepath.Join(dir, "jobs.hcl")
	record := `{"address": "127.0.0.1", "port": 5050, "network_range": "10.9.0.0/16", "traits": {}}`
	own := "follow_cluster = true\ndata_dir = \"d\"\nmax_upload_mib = 7\nteam \"a\" {}\n"
	err := errors.Join(os.WriteFile(path, []byte(own), 0o600), os.WriteFile(filepath.Join(dir, clusterfile.RecordFile), []byte(record), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	at := func(lines string) (*Config, error) {
		return LoadAt(path, clusterfile.Revision{Number: 1, Text: "machines \"all\" {\nscheduler {\n" + lines + "\n}\n}"})
	}
	c, err := at("dns_domain = env(\"DOMAIN\")\nmax_upload_mib = 9")
	if err != nil || c.DefaultNetwork != "cluster" || c.DNSDomain != "example." || c.MaxUploadMiB != 7 {
		t.Errorf("got %+v (%v), want a setting from each layer", c, err)
	}
	if c, err = at("default_network = null"); err != nil || c.DefaultNetwork != "" {
		t.Errorf("got %+v (%v), want no default network", c, err)
	}
	if _, err = at("colour = 1"); err == nil || !strings.Contains(err.Error(), `cluster's file (machines "all"):3`) {
		t.Errorf("got %v, want an error with the position", err)
	}
}

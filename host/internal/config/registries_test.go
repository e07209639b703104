package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

func TestRegistrySettings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`insecure_registries = ["10.1.0.0/16", "fd00::/8", "r.example:5000"]`:                   "[10.1.0.0/16 fd00::/8 r.example:5000] map[]",
		`insecure_registries = ["10.1.0.0/33"]`:                                                 "nor a range",
		`insecure_registries = ["http://r.example"]`:                                            "nor a range",
		`allowed_redirects = { "r.example" = ["10.1.2.3", "[FD00:0::1]:9000", "10.2.0.0/16"] }`: "map[r.example:[10.1.2.3 [fd00::1]:9000 10.2.0.0/16]]",
		`allowed_redirects = { "r.example" = ["minio.example"] }`:                               "host names need no entry",
		`allowed_redirects = { "r.example" = "10.1.2.3" }`:                                      "for r.example: must be a list",
		`allowed_redirects = { "r.example/team" = [] }`:                                         "not a registry's host",
		`allowed_redirects = ["10.1.2.3"]`:                                                      "must be a map such as",
		`download_attempts = 0`:                                                                 "0 is less than 1",
	} {
		file, diags := hclsyntax.ParseConfig([]byte(text), "test.hcl", hcl.InitialPos)
		if diags.HasErrors() {
			t.Fatal(diags)
		}
		images := newImages()
		_, diags = decode(file.Body, nil, images.fields())
		got := fmt.Sprint(images.InsecureRegistries, images.AllowedRedirects)
		if diags.HasErrors() {
			got = diags.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseVolume(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"db:/data":            "local/db at /data RW",
		"db:/data:rw":         "local/db at /data RW",
		"d:data:ro,z":         "local/d at data RO",
		"nfs/a/b:/data:ro":    "nfs/a/b at /data RO",
		"db:/data:size=2GB":   "local/db at /data RW size=2GB",
		"/srv/www/:/www:rw":   "/srv/www/ at /www RW",
		`C:\from:data`:        `C:\from at data RW`,
		`C:\from:D:\to:ro`:    `C:\from at D:\to RO`,
		"db:/data:nocopy":     `unknown option "nocopy"`,
		"/srv:/data:size=1GB": `unknown option "size=1GB"`,
		"./www:/www":          "relative path",
		"db":                  "is neither",
		"db:":                 "is neither",
		"nfs/:/data":          "is neither",
	} {
		v, err := parseVolume(text)
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", text, err, want)
			}
			continue
		}
		source := v.GetSource().GetHostPath().GetPath()
		named := v.GetSource().GetDockerVolume()
		if named != nil {
			source = named.GetDriver() + "/" + named.GetName()
		}
		got := fmt.Sprint(source, " at ", v.GetContainerPath(), " ", v.GetMode())
		for _, p := range named.GetDriverOptions().GetParameter() {
			got += " " + p.GetKey() + "=" + p.GetValue()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

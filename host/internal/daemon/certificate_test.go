package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// agentWith reads a configuration with these files in its tls block.
func agentWith(t *testing.T, listen string, c *config.TLS) *config.Settings {
	t.Helper()
	file := filepath.Join(t.TempDir(), "agent.hcl")
	text := fmt.Sprintf(`agent {
  listen   = %q
  masters  = ["10.0.0.1:5050"]
  work_dir = "/var/lib/mezzo/agent"
  insecure = true
  tls {
    cert_file = %q
    key_file  = %q
    ca_file   = %q
  }
}
`, listen, c.CertFile, c.KeyFile, c.CAFile)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A certificate that others refuse is an error at its line when the configuration is checked. It keeps no daemon from
// starting, but the log says it.
func TestCertificates(t *testing.T) {
	t.Parallel()
	ours, theirs := tlsOf(t, "agent1"), tlsOf(t, "agent1")
	for _, one := range []struct {
		listen string
		files  *config.TLS
		want   string
		starts bool
	}{
		{"127.0.0.1:5051", ours, "", true},
		{"127.0.0.1:5051", &config.TLS{CertFile: ours.CertFile, KeyFile: ours.KeyFile, CAFile: theirs.CAFile}, "agent.hcl:7:5: cert_file: verify the certificate, issued by \"CN=Mezzo CA\", with ca_file", true},
		{"10.0.0.7:5051", ours, "agent.hcl:7:5: cert_file: clients connect to 10.0.0.7, but the certificate is for agent1", true},
		{"127.0.0.1:5051", &config.TLS{CertFile: ours.CertFile, KeyFile: theirs.KeyFile, CAFile: ours.CAFile}, "agent.hcl:8:5: key_file: private key does not match", false},
		{"127.0.0.1:5051", &config.TLS{CertFile: ours.CertFile, KeyFile: ours.KeyFile, CAFile: ours.KeyFile}, "agent.hcl:9:5: ca_file: ", false},
	} {
		s := agentWith(t, one.listen, one.files)
		_, _, err := Validate(t.Context(), s)
		if one.want == "" && err != nil || one.want != "" && (err == nil || !strings.Contains(err.Error(), one.want)) {
			t.Errorf("got %v, want %q", err, one.want)
		}
		out := &logged{}
		err = secure(t.Context(), tlsconfig.OfAgent(s.Agent), slog.New(slog.NewTextHandler(out, nil)))
		if (err == nil) != one.starts {
			t.Errorf("%q: the start gives %v", one.want, err)
		}
		if logs := out.String() != ""; logs != (one.starts && one.want != "") {
			t.Errorf("%q: the log says %q", one.want, out)
		}
	}
}

func TestRunningDaemonWarnsOfExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		files, out := tlsOf(t, "agent1"), &logged{}
		if err := secure(t.Context(), tlsconfig.OfAgent(agentWith(t, "127.0.0.1:5051", files).Agent), slog.New(slog.NewTextHandler(out, nil))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(330 * day)
		if out.String() != "" {
			t.Fatalf("35 days before the certificate expires, the log says %s", out)
		}
		time.Sleep(40 * day)
		synctest.Wait() // the daily check is due at the same instant
		for _, want := range []string{"agent.hcl:7:5: cert_file: the certificate expires in 20 days", "the certificate expired on", "renew it"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("the log lacks %q: %s", want, out)
			}
		}
		before := out.String()
		copyFiles(t, tlsconfig.Files(tlsOf(t, "agent1")), tlsconfig.Files(files))
		if time.Sleep(2 * day); out.String() != before {
			t.Errorf("the warnings go on after the renewal: %s", out)
		}
	})
}

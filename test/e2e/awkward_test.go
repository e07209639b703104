//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/awkward"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An agent pulls from a site's own registry, which has its own CA, token server, object store and credential helper. If
// a pull fails anyway, the task's status names the cause and the relevant setting.
func TestAwkwardRegistries(t *testing.T) {
	t.Parallel()
	const secret = "password-of-helper"
	image, certificate, certs := busybox(t, v1.Config{}), awkward.NewCertificate(), t.TempDir()
	site := awkward.Serve(t, image, awkward.Quirks{
		TLS: certificate.Server(), Store: "127.0.0.2", Realm: "127.0.0.3", Password: secret, Trouble: map[string][]int{"manifest": {429}},
	})
	if err := os.Mkdir(filepath.Join(certs, site.Host), 0o700); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, filepath.Join(certs, site.Host), "ca.crt", certificate.PEM)
	serve := func(q awkward.Quirks) *awkward.Registry { return awkward.Serve(t, image, q) }
	resumed, selfSigned := serve(awkward.Quirks{Cuts: []int64{100, 100}}), serve(awkward.Quirks{TLS: certificate.Server()})
	hangs, garbage := serve(awkward.Quirks{Password: secret}), serve(awkward.Quirks{Password: secret})
	cut, redirects := serve(awkward.Quirks{Cuts: []int64{10}, KeepCutting: true}), serve(awkward.Quirks{Store: "127.0.0.2"})
	helpers := fmt.Sprintf(`{"credHelpers": {%q: "password", %q: "hangs", %q: "garbage"}}`, site.Host, hangs.Host, garbage.Host)
	c := cluster.New(t, cluster.Site{Agent: fmt.Sprintf(`fetcher_stall_timeout = "5s"
images {
  docker_config       = %q
  certs_dir           = %q
  insecure_registries = [%q]
  allowed_redirects   = { %q = ["127.0.0.2/31"] }
  download_attempts   = 3
}`, helpers, certs, selfSigned.Host, site.Host)})
	a := c.Agents[0]
	a.Env = []string{"PATH=" + awkward.Helpers(t) + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "HELPER_SECRET=" + secret}
	c.Start()
	f := cluster.Subscribe(t, c)
	task := func(id string, r *awkward.Registry) { f.Launch(cluster.Shell(id, "true", inImage(r.Name()))) }
	for id, r := range map[string]*awkward.Registry{"hangs": hangs, "garbage": garbage, "cut": cut, "redirects": redirects} {
		task(id, r)
	}
	for id, r := range map[string]*awkward.Registry{"site": site, "resumed": resumed, "self-signed": selfSigned} {
		f.Output(a, id, "true", inImage(r.Name()))
	}
	mustNotStart(f, "hangs", "docker-credential-hangs", "docker_config", "didn't answer within 5s", "fetcher_stall_timeout")
	mustNotStart(f, "garbage", "docker-credential-garbage", "docker_config", "printed something other than credentials")
	mustNotStart(f, "cut", "connection reset", "attempt 3", "download_attempts")
	mustNotStart(f, "redirects", redirects.StoreHost, "allowed_redirects")
}

package core

import (
	"errors"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

var secretUses = map[string]string{
	"a variable":       `task { command = "run"; secret "key" { env = "KEY" } }`,
	"a registry login": `task { image = "app"; secret "key" { pull = true } }`,
	"a backup":         `task { command = "run"; volume "d" { name = "d"; backup { secret = "key" } } }`,
	"a certificate":    `task { image = "app"; port "http" { to = 80 } } route { host = "example.test"; secret = "key" }`,
}

func TestDeployersSecretsAreOnlyForItsJobs(t *testing.T) {
	for name, use := range secretUses {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			byMember := job.Submission{Secrets: map[string][]byte{"key": []byte("RESTIC_REPOSITORY=s3:example.test/b\nRESTIC_PASSWORD=p\n")}}
			byDeployer := byMember
			byDeployer.Setters = map[string]job.Deployer{"key": {Principal: "ci", Jobs: []string{"pr-*"}}}
			user := func(name string) job.Submission { return w.parse(fmt.Sprintf("job %q { count = 0; %s }", name, use)) }
			refused := func(s job.Submission, want error) {
				t.Helper()
				if _, err := w.Submit(s); !errors.Is(err, want) {
					t.Fatalf("got %v, want %v", err, want)
				}
			}

			w.done(w.Submit(byDeployer))
			w.done(w.Submit(user("pr-1/web")))
			w.restart()
			refused(user("shop/web"), job.ErrInvalid)

			w.done(w.Submit(byMember))
			w.done(w.Submit(user("shop/web")))
			refused(byDeployer, job.ErrConflict)
			w.submit(`job "shop/web" { count = 0; task { command = "run" } }`)
			w.done(w.Submit(job.Submission{Stop: []string{"shop/web"}}))
			refused(byDeployer, job.ErrConflict)
		})
	}
}

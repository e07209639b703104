package auth

import "testing"

func TestPoliciesSeeWhereAPathLeads(t *testing.T) {
	t.Parallel()
	for asked, want := range map[string]string{
		"/srv/web/../../etc": "/etc", `/srv/a\..\web`: `/srv/a\..\web`, `/:/../etc`: "/etc",
		`C:\data\web`: "C:/data/web", `C:/data/web/x\..\..\..\..\Windows`: "C:/Windows", `D:/../C:/data/web`: "D:/C:/data/web",
	} {
		if got := cleanPath(asked); got != want {
			t.Errorf("%s became %s, want %s", asked, got, want)
		}
	}
}

package teamfile

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/team"
)

func TestWarningsAboutHosts(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"shop.example.com": "", "*.shop.example.com": "", "blog.example.com": "",
		"A.blog.example.com": "share hosts", "*.example.com": "share hosts", "*": "share hosts",
		"https://shop.example.com": "no route can have", "shop*": "no route can have",
	} {
		teams := map[string]team.Team{"shop": {Hosts: []string{host}}, "blog": {Hosts: []string{"*.blog.example.com"}}}
		p := &Plan{Teams: team.Document{Teams: teams}}
		p.warnOfNetworkRights("shop", team.Team{})
		if got := strings.Join(p.Warnings, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the warnings are %q, want %q", host, got, want)
		}
	}
}

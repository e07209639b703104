//go:build linux

package hostile

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A parser needs hundreds of bytes of stack for each level of nesting.
func TestDeepNesting(t *testing.T) {
	c := start(t, cluster.Site{Master: oidc("http://" + cluster.FreeAddress(t))})
	groups := strings.Repeat("\x7b", 10_000) // each starts a group in field 15
	claims := `{"aud":` + strings.Repeat("[", 7000) + strings.Repeat("]", 7000) + "}"
	forged := "Bearer e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".e30"
	newBystander(t, c).endures(func() {
		for want, authorization := range map[int]string{http.StatusBadRequest: mallory.Header()[1], http.StatusUnauthorized: forged} {
			r, err := cluster.Request(http.MethodPost, c.Address, "/api/v1", cluster.Protobuf.Media, []byte(groups), "Authorization", authorization)
			if r.Status != want {
				t.Errorf("got %d %.200s, %v; want %d", r.Status, r.Body, err, want)
			}
		}
	})
}

// oidc returns a master's block for an identity provider.
func oidc(issuer string) string {
	return fmt.Sprintf("authentication \"oidc\" {\nissuer = %q\nclient_id = \"mezzo\"\n}\n", issuer)
}

package bootstrap

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
)

func TestParseToken(t *testing.T) {
	t.Parallel()
	want := &Token{
		ID: "0123456789ab", Role: join.AgentRole, Masters: []string{"10.0.0.1:5050", "[fd00::2]:5050"},
		Fingerprint: hashPrefix + strings.Repeat("5a", hashSize), secret: random(secretSize),
	}
	text := want.String()
	if got, err := ParseToken(" " + text[:40] + "\r\n  " + text[40:] + "\n"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("a token with line breaks becomes %#v, %v", got, err)
	}
	for i := range text {
		changed := []byte(text)
		changed[i] ^= 1
		for _, bad := range []string{text[:i], string(changed)} {
			if _, err := ParseToken(bad); err == nil || !strings.Contains(err.Error(), "copy the whole line") {
				t.Fatalf("%s: got %v", bad, err)
			}
		}
	}
	if _, err := ParseToken(strings.Replace(text, "agent", "master", 1)); err == nil {
		t.Error("the role can be changed")
	}
	if _, err := ParseToken("mezzo1.0123456789ab.1.x.y"); err == nil || !strings.Contains(err.Error(), "join_token_file") {
		t.Errorf("a token from `tls token` gets %v", err)
	}
}

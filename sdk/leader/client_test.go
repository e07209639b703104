package leader

import (
	"crypto/tls"
	"testing"
)

// If the masters use HTTPS, the client sends credentials over HTTP only to an address that begins with http://.
func TestAddressesHaveTheMastersScheme(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		config Config
		want   string
	}{
		{Config{Masters: []string{"a:5050"}}, "http"},
		{Config{Masters: []string{"a:5050", "http://b:5050"}}, "http"},
		{Config{Masters: []string{"a:5050"}, TLS: &tls.Config{MinVersion: tls.VersionTLS12}}, "https"},
		{Config{Masters: []string{"https://a:5050"}}, "https"},
		{Config{Masters: []string{"a:5050", "HTTPS://b:5050"}}, "https"},
	} {
		c, err := New(tt.config)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Last(); got.Scheme != tt.want {
			t.Errorf("masters %v: the first is %s, want %s", tt.config.Masters, got, tt.want)
		}
		if got, err := c.Parse("agent:5051"); err != nil || got.Scheme != tt.want {
			t.Errorf("masters %v: an agent is at %s (%v), want %s", tt.config.Masters, got, err, tt.want)
		}
		if got, err := c.Parse("http://agent:5051"); err != nil || got.Scheme != "http" {
			t.Errorf("masters %v: http://agent:5051 became %s (%v)", tt.config.Masters, got, err)
		}
	}
}

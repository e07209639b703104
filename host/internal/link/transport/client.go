package transport

import "github.com/mezzo-cluster/mezzo/sdk/leader"

// Client returns a client for the masters' HTTP APIs. It verifies the masters in the same way as the agent's link.
func (f *Finder) Client(masters []string) (*leader.Client, error) {
	c := leader.Config{Transport: f.http.Transport}
	for _, master := range masters {
		c.Masters = append(c.Masters, f.scheme+"://"+master)
	}
	return leader.New(c)
}

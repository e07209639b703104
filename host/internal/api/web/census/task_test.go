package census

import "testing"

func TestJobName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ task, job, want string }{
		{"web", "web", "web"},
		{"db.shop", "shop/db", "shop/db"},
		{"log.db.shop", "shop/db", "shop/db/log"},
		{"another framework's", "shop/db", "another framework's"},
	} {
		if got := jobName(c.task, c.job); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

package image

import "testing"

func TestBareCredsStore(t *testing.T) {
	t.Parallel()
	const ecr = "123456789012.dkr.ecr.us-east-1.amazonaws.com"
	for _, c := range []struct {
		store, registry string
		asked           bool
	}{
		{"ecr-login", ecr, true},
		{"ecr-login", "123456789012.dkr-ecr.us-gov-west-1.on.aws", true},
		{"ecr-login", "public.ecr.aws", true},
		{"ecr-login", ecr + ".example", false},
		{"ecr-login", "123456789012.dkr.ecr.s3-us-west-2.amazonaws.com", false},
		{"gcr", ecr, false},
		{"gcr", "docker.io", false},
	} {
		name, skipped := helperConfig{Store: c.store}.helperFor(c.registry, Sources{Registry: "docker.io"})
		if (name == c.store) != c.asked || skipped == c.asked {
			t.Errorf("%+v: helper %q, skipped: %t", c, name, skipped)
		}
	}
}

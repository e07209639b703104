package config

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// Images is an agent's images block: where the images of containers come from, and how they are stored.
type Images struct {
	// Registry is the registry of images whose names have none, or the absolute path of a folder with images.
	Registry string
	// AppcPrefix is what the URLs of appc images begin with. For a server that needs a password, write "https://NAME:PASSWORD@HOST/".
	AppcPrefix string
	// Mirrors maps registries to their mirrors. An image that the mirror doesn't have comes from its registry.
	Mirrors map[string]string
	// InsecureRegistries are the registries, as host:port or as CIDR ranges, that may use plain HTTP or a certificate that can't be
	// verified. A name is in a range if all of its addresses are. Those at localhost or a loopback address never need TLS, so protect their
	// ports.
	InsecureRegistries []string
	// CertsDir is a folder like Docker's certs.d, with a folder for each registry, such as "registry.example.com:5000". In it, each
	// NAME.crt is a CA, and each NAME.cert with its NAME.key is a client certificate, which the pulls of all tasks use. There is no default on
	// Windows, where the folders' names lack the colon.
	CertsDir string
	// AllowedRedirects lists, for each registry, the private IP addresses that it may redirect to or name as its token server. Each is an
	// address, an address with a port, or a CIDR range. Host names need no entry.
	AllowedRedirects map[string][]string
	// DownloadAttempts is how often in a row a download from a registry may fail before the task does. The pauses start at a second and
	// double. A layer resumes where it was cut off, and the count starts over after an attempt that got 1 MiB further.
	DownloadAttempts int
	// DockerConfig is the absolute path of a config.json as `docker login` writes it, or of an old .dockercfg, or its content. The agent
	// runs the credential helpers that it names. Tasks can bring their own credentials instead, but no helpers.
	DockerConfig DockerConfig
	// MaxSize is how much one pull may add to the disk, unpacked. Each file counts as its size plus 4 KiB. Layers that the agent already
	// has don't count.
	MaxSize int64
	// MaxFiles is how many files one pull may add to the disk.
	MaxFiles int
	// Backend says whether containers share the image ("overlay") or each get a copy ("copy"). Copies work on every file system, but
	// limits on disk space don't apply to them. By default, it's "overlay" where that works.
	Backend string
	// Fsync makes fsync wait for the disk in a container's own files, as it does in Docker. Then a container's cleanup also waits until
	// all tasks' files have reached the disk. Either way, those files are deleted when the container ends or the machine restarts.
	// Sandboxes, volumes and the backend "copy" always honor fsync.
	Fsync bool
	// DiskHeadroom is the fraction of the disk to keep free. Below that, the agent removes unused images, least recently used first.
	DiskHeadroom float64
	// Keep lists images that are never removed, by the names that tasks use. If tasks pull one with their own credentials, the agent
	// keeps it for the 10 most recently used sets of credentials.
	Keep []string
	// DockerIgnoreRuntime gives containers of type MESOS only the files of a Docker image, and not its entrypoint, command, environment
	// or working directory.
	DockerIgnoreRuntime bool
}

// DockerConfig has credentials in the format of Docker's config.json, or is the absolute path of such a file.
type DockerConfig string

// String returns the path. It hides credentials, because clients can read the agent's settings.
func (c DockerConfig) String() string {
	if c != "" && !filepath.IsAbs(string(c)) {
		return "(hidden)"
	}
	return string(c)
}

func newImages() Images {
	return Images{
		Registry: "docker.io", AppcPrefix: "https://", MaxSize: 64 << 30, MaxFiles: 2_000_000, DiskHeadroom: 0.1,
		CertsDir: defaultCertsDir(), DownloadAttempts: 6,
	}
}

func (i *Images) fields() []field {
	return []field{
		text("registry", &i.Registry).and(i.checkRegistry),
		text("appc_simple_discovery_uri_prefix", &i.AppcPrefix).and(i.checkAppcPrefix),
		textMap("mirrors", &i.Mirrors).and(func() error {
			for of, mirror := range i.Mirrors {
				if err := checkHosts(of, mirror); err != nil {
					return err
				}
			}
			return nil
		}),
		texts("insecure_registries", &i.InsecureRegistries).and(i.checkInsecure),
		path("certs_dir", &i.CertsDir),
		redirects("allowed_redirects", &i.AllowedRedirects),
		count("download_attempts", &i.DownloadAttempts, 1),
		text("docker_config", (*string)(&i.DockerConfig)).secret(&i.DockerConfig).and(func() error {
			if s := strings.TrimSpace(string(i.DockerConfig)); !strings.HasPrefix(s, "{") && !filepath.IsAbs(s) {
				return fmt.Errorf("must be the absolute path of a file such as \"/root/.docker/config.json\", or its content")
			}
			return nil
		}),
		size("max_size", &i.MaxSize),
		count("max_files", &i.MaxFiles, 1),
		oneOf("backend", &i.Backend, "overlay", "copy"),
		boolean("fsync", &i.Fsync),
		share("disk_headroom", &i.DiskHeadroom),
		texts("keep", &i.Keep),
		boolean("docker_ignore_runtime", &i.DockerIgnoreRuntime),
	}
}

// checkAppcPrefix accepts credentials only if the name of a task's image can't change the host that gets them.
func (i *Images) checkAppcPrefix() error {
	if !strings.HasPrefix(i.AppcPrefix, "https://") && !strings.HasPrefix(i.AppcPrefix, "http://") {
		return errors.New("must begin with https:// or http://")
	}
	if u, err := url.Parse(i.AppcPrefix); strings.Contains(i.AppcPrefix, "@") && (err != nil || u.Host == "" || u.Path == "") {
		return errors.New(`with credentials, it must look like "https://NAME:PASSWORD@HOST/", with the last slash, and with special characters percent-encoded`)
	}
	return nil
}

// checkRegistry accepts a host, the absolute path of a folder, or a URL as in Mesos's --docker_registry.
func (i *Images) checkRegistry() error {
	if filepath.IsAbs(i.Registry) {
		return nil
	}
	i.Registry = strings.TrimSuffix(strings.TrimPrefix(i.Registry, "https://"), "/")
	return checkHosts(i.Registry)
}

func checkHosts(hosts ...string) error {
	for _, h := range hosts {
		if h == "" || strings.ContainsAny(h, "/ @") {
			return fmt.Errorf("%q is not a registry's host, such as \"registry.example.com:5000\"", h)
		}
		if !strings.ContainsAny(h, ".:") && h != "localhost" {
			return fmt.Errorf("%q looks like an account on Docker Hub; add the registry's domain or port, as in %q", h, h+":443")
		}
	}
	return nil
}

// share is a number from 0 to 1.
func share(name string, to *float64) field {
	return field{name: name, to: to, set: func(v cty.Value) error {
		if v.Type() != cty.Number {
			return fmt.Errorf("must be a number from 0 to 1, not %s", v.Type().FriendlyName())
		}
		if *to, _ = v.AsBigFloat().Float64(); *to < 0 || *to > 1 {
			return fmt.Errorf("must be from 0 to 1, such as 0.1 for a tenth of the disk, not %v", *to)
		}
		return nil
	}}
}

// takeImages reads the images block and returns the content without it.
func (a *Agent) takeImages(content *hcl.BodyContent, eval *hcl.EvalContext) (*hcl.BodyContent, hcl.Diagnostics) {
	rest, diags, found := *content, hcl.Diagnostics(nil), false
	rest.Blocks = nil
	for _, block := range content.Blocks {
		switch {
		case block.Type != "images":
			rest.Blocks = append(rest.Blocks, block)
		case found:
			diags = append(diags, mistake(block.DefRange, "Duplicate images block", "Only one is allowed here."))
		default:
			found = true
			_, bad := decode(block.Body, eval, a.Images.fields())
			diags = append(diags, bad...)
		}
	}
	return &rest, diags
}

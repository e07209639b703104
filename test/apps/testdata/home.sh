# The scenes of TestWorkspaceIsAHome. They follow sshPrelude.
install shared/mezzo-sshd /run/bin
start() { alice mezzo workspace start --detach --cpus 0.5 --mem 128 --image "$1"; }
there() { alice ssh $host "$1" </dev/null; }
# says PATTERN COMMAND...
says() {
	local said
	said=$("${@:2}" 2>&1) && grep -Eq -- "$1" <<<"$said" || { echo "${*:2}: want $1, got: $said"; return 1; }
}
# Git reaches the host forge only if ssh finds its settings in the home. The SSH server there is the workspace's own.
use_git() {
	there 'set -e; ssh-keygen -q -t ed25519 -N "" <<<""; git init -q project
		printf "Host forge\nProxyCommand $MESOS_SANDBOX/.mezzo-sshd\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n" >.ssh/config
		git config --global user.name Alice; git config --global user.email alice@example.com
		git -C project commit -q --allow-empty -m first'
	alice mezzo workspace stop
	says '^Alice$' there 'set -e; ls /home/alice/.ssh/id_ed25519; git clone -q forge:project copy; git -C copy log --format=%an'
}

echo == an image like those of Jupyter
start notebook
host=$(alice mezzo workspace ssh-config | sed 's/.*: ssh //')
says '^jovyan:x:1000:100::/home/alice:/bin/bash$' there 'cat /etc/passwd'
says '^\.bashrc \.config \.mezzo-home \.profile$' there 'echo $(ls -A | grep -v lost+found)'
says '^755 jovyan$' there 'stat -c "%a %U" .'
says '^example$' there 'ls /home/jovyan/work'
says "^jovyan: it's in /opt$" there 'echo "$(id -un): $SPARK"'
says "^/home/alice: it's in /opt$" alice mezzo workspace start <<<'echo "$PWD: $SPARK"'
says 'conda is ready' alice ssh -tt $host <<<'conda; exit'
refused "JupyterLab knows it's in /opt" alice mezzo workspace start --jupyter
says '^1$' there 'grep -c ^ /tmp/entries'

echo == what the person changes or deletes stays so
there 'echo mine >.config/settings && rm .profile'
use_git
says '^mine$' there 'test ! -e .profile && cat .config/settings'
there 'rm -rf * .bash* .config .git* .ssh'
alice mezzo workspace stop
says '^\.mezzo-home$' there 'echo $(ls -A | grep -v lost+found)'

echo == ssh -A
alice ssh-keygen -q -t ed25519 -N '' -C laptop -f /var/lib/home/key
with_agent() { alice ssh-agent sh -c 'ssh-add -q /var/lib/home/key && ssh "$@"' sh "$1" $host "$2" </dev/null; }
says ' laptop$' with_agent -A 'ssh-add -L'
says 'BEGIN SSH SIGNATURE' with_agent -A 'set -e; git init -q signed; cd signed
	git -c user.name=A -c user.email=a@example.com -c gpg.format=ssh commit -q --allow-empty -m signed -S"key::$(ssh-add -L)"
	git cat-file commit HEAD'
says '^700 jovyan$' with_agent -A 'stat -c "%a %U" ${SSH_AUTH_SOCK%/*}'
refused 'Could not open a connection' with_agent -a 'ssh-add -L'
eventually "there 'test -z \"\$(ls -A /dev/shm | grep ssh)\"'"
alice mezzo workspace delete --yes

echo == root, with programs in its home, and an entrypoint that is a program
says "without its image's entrypoint: git has ended" start rust
says '^755 root$' there 'stat -c "%a %U" .'
says '^cargo runs from /root/.cargo/bin/cargo$' there cargo
there 'test -x .cargo/bin/cargo && mv /etc/passwd /etc/passwd- && mv /etc/passwd- /etc/passwd' # as useradd does
use_git
alice mezzo workspace delete --yes

echo == a user without an entry, and an entrypoint in the shell form
says 'it takes no command' start numeric
says '^from skel$' there 'test ! -e /tmp/served && cat .profile'
use_git
alice mezzo workspace delete --yes

echo == an entrypoint that is a server
says "serve has ended" start server
says 'listen: Operation not permitted' there 'cat /tmp/said'
alice mezzo workspace delete --yes

echo == an entrypoint that never ends
says "work didn't run its command" start stuck
says '^0$' there 'ps | grep -c "[s]leep 12345" || :'
alice mezzo workspace delete --yes

echo == a home that already has files gets no others
start box
there 'echo notes >kept; rm -f .mezzo-home'
alice mezzo workspace stop
start notebook
says '^kept notes$' there 'echo $(ls -A | grep -v lost+found) $(cat kept)'
says '^755 jovyan$' there 'stat -c "%a %U" .'

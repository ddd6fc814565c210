# The rule of every package format: a running agent from before release 0.3.0 is not replaced, because its peers could not work
# with this release. Earlier commits also call themselves 0.3.0, so the release's commit time decides; see packaging/version.
floor=0.3.0~20270108084304

# Fails with a message if the installed package, whose version is $1, must stay.
may_replace() {
  systemctl --quiet is-active afloat.service 2> /dev/null || return 0
  # This sort orders versions as dpkg does, and every system has it.
  [ "$({ echo "$floor"; echo "$1"; } | sort --version-sort | head -n 1)" != "$floor" ] || return 0
  if [ "$1" = 0.3.0~0 ]; then
    echo "afloat: the running agent's package ($1) names no commit, so it may be older than release 0.3.0." >&2
    echo "afloat: if every member has that release, run systemctl stop afloat here, install again, and start the agent." >&2
  else
    echo "afloat: the running agent ($1) is older than release 0.3.0, and cannot run beside this version." >&2
  fi
  echo "afloat: upgrade every member to 0.3.0 (commit b983acc1) first, or stop Afloat on all members and install again." >&2
  return 1
}

#!/usr/bin/env bash
# Usage: run.sh linux|windows [NODE_VERSION]
# Packs a copy of the installed workspace, unpacks the tarball, and runs smoke.mjs against it. micromamba provides the requested Node.
# `linux` packs and runs without root. `windows` packs on Linux, and runs Node for Windows under Wine.
set -euo pipefail
umask 022
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
temp=$(mktemp -d /tmp/orchd-platform-XXXXXX)
trap 'rm -rf "$temp"' EXIT
chmod 755 "$temp"
# Both paths contain a space, as many home directories do.
clone="$temp/a clone"
app="$temp/an app"
mkdir "$clone" "$app"

# Runs a command without root, and without the settings of the outer npm.
as_user() {
  local drop=()
  if ((EUID == 0)); then drop=(setpriv --reuid=65534 --regid=65534 --clear-groups); fi
  timeout 600 "${drop[@]}" env -i PATH="$PATH" HOME="$PWD" npm_config_update_notifier=false "$@"
}

# Hard links share their owner with the workspace, so they keep it.
give_to_user() {
  if ((EUID == 0)); then find "$1" \( -type d -o -links 1 \) -exec chown -h 65534:65534 {} +; fi
}

install_node() {
  micromamba create --quiet --yes --prefix "$temp/node" --channel conda-forge "$@" >/dev/null
}

install_package() {
  tar -c --format=posix --exclude=./.git --exclude=./node_modules --exclude=./reports . | tar -x -C "$clone"
  # Hard links are much faster than a copy, but require the same file system. The build writes only to .cache.
  cp -al node_modules "$clone" 2>/dev/null || cp -a --remove-destination node_modules "$clone"
  rm -rf "$clone/node_modules/.cache"
  # An earlier build has left this link, and the next one must replace it.
  ln -sfn "$clone" "$clone/node_modules/orchd"
  give_to_user "$clone"
  cd "$clone"
  as_user npm pack --loglevel=error
  cd "$app"
  # test/install covers npm's own install. Here the dependencies come from the parent directory, which saves their download.
  ln -s "$clone/node_modules" "$temp/node_modules"
  mkdir -p node_modules/orchd
  tar -xzf "$clone"/orchd-*.tgz --strip-components=1 -C node_modules/orchd
  cp "$clone/test/platforms/smoke.mjs" .
}

case "${1-}" in
linux)
  if [[ -n ${2-} ]] || command -v micromamba >/dev/null; then
    install_node "nodejs=${2-26.1}"
    PATH="$temp/node/bin:$PATH"
  else
    echo "micromamba is not installed, so the package is tested on the current Node, $(node --version)."
  fi
  install_package
  give_to_user "$app"
  as_user node smoke.mjs
  ;;
windows)
  hash wine micromamba
  install_node --platform win-64 "nodejs=${2-26}"
  install_package
  export WINEPREFIX="$temp/wine" WINEDEBUG=-all WINEDLLOVERRIDES='mscoree=;mshtml='
  trap 'wineserver --kill || true; rm -rf "$temp"' EXIT
  wine winecfg -v win10
  # Under Wine, Node cannot write to a Unix pipe.
  status=0
  timeout 600 wine "$temp/node/node.exe" smoke.mjs </dev/null >output.txt 2>&1 || status=$?
  cat output.txt
  exit "$status"
  ;;
*)
  echo 'Usage: run.sh linux|windows [NODE_VERSION]' >&2
  exit 64
  ;;
esac

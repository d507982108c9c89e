#!/usr/bin/env bash
# Usage: tools/platforms/only-node.sh [ARGUMENT OF npm test]...
# Builds the project and runs the tests with no program but Node on the PATH.
set -euo pipefail
cd "$(dirname "$0")/../.."
bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
ln -s "$(node -p process.execPath)" "$bin/node"
# The tests of other programs are skipped on purpose.
unset UNCHECKED_FILE
PATH=$bin node tools/test/run.ts "$@"

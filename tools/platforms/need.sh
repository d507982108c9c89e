# Ends the calling script without a program, or without `root`, and tells `.ci/search` so.
need() {
  for program in "$@"; do
    if [ "$program" = root ] && [ "$(id -u)" = 0 ]; then continue; fi
    if command -v "$program" >/dev/null; then continue; fi
    echo "skipped: $(basename "$0") needs $program" | tee -a "${UNCHECKED_FILE:-/dev/null}"
    exit
  done
  # The tests of a feature that the platform lacks are skipped on purpose.
  unset UNCHECKED_FILE
}

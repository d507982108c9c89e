/** The deliberate bugs of the mirror. */
import { type Bug, never, rewrite, value } from '../mutations.ts'

const MIRROR_COMMANDS = 'chaos-tests/mirror/commands.slow.test.ts'
const MIRROR_COPY = 'chaos-tests/mirror/copy.slow.test.ts'

export const MIRROR_BUGS: readonly Bug[] = [
  {
    id: 'mirror-copy-all-acls',
    name: "a mirror copies the ACLs of other teams' topics",
    file: 'cli/mirror/acl-choice.ts',
    mutation: rewrite('@.within(@)', '$1.valid'),
    test: MIRROR_COMMANDS,
  },
  {
    id: 'mirror-restore-revoked',
    name: 'a mirror copies an ACL again that was deleted here',
    file: 'cli/mirror/access-plan.ts',
    mutation: rewrite('!@(@)', 'true'),
    test: MIRROR_COMMANDS,
  },
  {
    id: 'mirror-promote-deleted',
    name: 'a promotion copies a topic again that was deleted here',
    file: 'cli/mirror/promote.ts',
    mutation: rewrite('return @', "return $1 === 'deleted' || $1"),
    test: MIRROR_COMMANDS,
  },
  {
    id: 'mirror-back-shorter-retention',
    name: "the way back shortens the source's retention",
    file: 'cli/mirror/topic-settings.ts',
    mutation: never,
    test: MIRROR_COMMANDS,
  },
  {
    id: 'compact-mirror-copy',
    name: "a mirror's copy is compacted before its promotion",
    file: 'storage/log/store/cleaning-schedule.ts',
    mutation: never,
    test: MIRROR_COPY,
  },
  {
    id: 'mirror-busy-never-synced',
    name: 'the copy of a busy partition never counts as caught up',
    file: 'node/mirror/source-reader.ts',
    mutation: value('[latest]'),
    test: MIRROR_COPY,
  },
  {
    id: 'mirror-missed-tombstones',
    name: 'a copy continues although it may have missed tombstones',
    file: 'node/mirror/source-reader.ts',
    mutation: never,
    test: MIRROR_COPY,
  },
]

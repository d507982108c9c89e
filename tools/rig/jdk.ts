/** Finds the newest installed JDK, on which Apache Kafka and its current clients are run. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The directories into which Linux and macOS install JDKs, and the home within each JDK. */
const PLACES: readonly (readonly [directory: string, home: string])[] = [
  ['/usr/lib/jvm', '.'],
  ['/Library/Java/JavaVirtualMachines', 'Contents/Home'],
]

function majorVersionOf(home: string): number {
  const release = join(home, 'release')
  if (!existsSync(release) || !existsSync(join(home, 'bin/java'))) return 0
  return Number(/^JAVA_VERSION="(\d+)/m.exec(readFileSync(release, 'utf8'))?.[1] ?? 0)
}

function newestJava(): string {
  const homes = PLACES.filter(([directory]) => existsSync(directory)).flatMap(([directory, home]) =>
    readdirSync(directory).map((name) => join(directory, name, home)),
  )
  const [newest] = [process.env['JAVA_HOME'] ?? [], ...homes]
    .flat()
    .filter((home) => majorVersionOf(home) > 0)
    .sort((one, other) => majorVersionOf(other) - majorVersionOf(one))
  return newest === undefined ? 'java' : join(newest, 'bin/java')
}

/** The `java` command. Set the variable KAFKA_JAVA to use another one. */
export const JAVA: string = process.env['KAFKA_JAVA'] ?? newestJava()

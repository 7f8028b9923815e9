/** The options with which the tests compile their Java programs, all for the same release. */

/** An older JDK rejects the release. Without the optimizing compiler, javac starts faster. */
export const JAVAC_OPTIONS: readonly string[] = ['--release', '25', '-nowarn', '-J-XX:TieredStopAtLevel=1']

/** The library of `ottla backup`. */
export { createBackup } from './create.ts'
export { BackupDirectory, chooseBackup, olderTopics } from './directory.ts'
export { type Backup, bytesOf, damageOf, offsetCountOf } from './manifest.ts'
export { executeRestore } from './restore.ts'
export { interruptedBackup, planRestore, type RestorePlan } from './restore-plan.ts'
export { ServedBackup } from './served-backup.ts'
export { checkFiles, Verifier } from './verification.ts'

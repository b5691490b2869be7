// Identifies the current boot of the machine. A broker that restarts in the same boot knows that
// the page cache has kept its unsynced writes.
import { readFileSync } from 'node:fs'

/** Returns the boot id, or null if the system has none. The caller must then assume a reboot. */
export async function readBootId(): Promise<string | null> {
  try {
    if (process.platform !== 'darwin') {
      return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim() || null
    }
    const { execFileSync } = await import('node:child_process')
    const query = ['-n', 'kern.bootsessionuuid']
    return execFileSync('/usr/sbin/sysctl', query, { encoding: 'utf8' }).trim() || null
  } catch {
    return null
  }
}

// Runs `doctor machine` on unsuitable mounts, under low limits and with slowed syncs.
import { brokers, finds, shell } from './support.ts'

const on = (directory: string): string =>
  `stratalog doctor machine --data-dir ${directory} --set disk.reserve.bytes=1048576`

await brokers.run(async () => {
  shell('mkdir small frozen layer foreign used && touch used/lock.pid && chown 1 foreign')
  shell('mount -n -t tmpfs -o size=16m,nr_inodes=100 tmpfs small')
  shell('mount -n -t tmpfs -o ro tmpfs frozen')
  for (const runtime of ['node', 'deno', 'bun']) {
    await finds(
      `tmpfs, few inodes and few descriptors on ${runtime}`,
      `STRATALOG_RUNTIME=${runtime} prlimit --nofile=512 ${on('small/data')}`,
      /fail +file-system .*on tmpfs at .*small,/,
      /warn +disk-space +16 MiB of 16 MiB free, but only 99 inodes/,
      /warn +open-files +the limit is 512/,
      /a sync takes/,
      /exit 3/,
    )
  }
  await finds('a read-only mount', on('frozen'), /fail +file-system .*EROFS/)
  await finds(
    "another user's directory",
    `setpriv --bounding-set=-dac_override --inh-caps=-all ${on('foreign')}`,
    /fail +file-system .*EACCES/,
  )
  shell('mkdir small/l small/u small/w')
  shell('mount -n -t overlay -o lowerdir=small/l,upperdir=small/u,workdir=small/w overlay layer')
  await finds("a container's layer", on('layer'), /warn +file-system .*overlay/, /exit 0/)
  await finds('a warning with --strict', `${on('layer')} --strict`, /0 failure.*\nexit 3/)
  shell('fallocate -l 15900k small/ballast')
  await finds('a full disk', on('small'), /fail +disk-space/, /skip +disk-speed/)
  const inject = 'strace -f --seccomp-bpf -o /dev/null -e fdatasync -e inject=fdatasync'
  await finds(
    'a slow disk',
    `${inject}:delay_exit=400ms ${on('new')}`,
    /warn +disk-speed +a sync takes [4-9]\d\d ms; sequential writes reach [\d.]{1,3} MiB/,
  )
  await finds('a failing disk', `${inject}:error=EIO ${on('used')}`, /fail +file-system .*EIO/)
  shell('umount -n layer small frozen')
  return {}
})

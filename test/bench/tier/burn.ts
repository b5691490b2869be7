// Burns a share of one CPU as a baseline for contention. Arguments: `SECONDS SHARE`.
const [seconds = '1', share = '0.5'] = process.argv.slice(2)
const PERIOD_MS = 10
const end = performance.now() + Number(seconds) * 1000
const turn = (): void => {
  const until = performance.now() + PERIOD_MS * Number(share)
  while (performance.now() < until);
  if (until < end) setTimeout(turn, PERIOD_MS * (1 - Number(share)))
}
turn()

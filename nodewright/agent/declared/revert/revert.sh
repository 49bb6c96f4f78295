# Managed by NodeWright. nodewright-revert.timer runs this script while a change of this host is not confirmed.
# It can be killed at any point. Its next run continues.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH LC_ALL=C
umask 022
units=/etc/systemd/system
later=75 # the exit code of a step whose file system is not mounted

# Without -d, the sync of the Rust coreutils waits for every file system, even for one that the change has cut off.
replace() { # FILE TEXT
  path=./$1
  printf '%s\n' "$2" >"$1.new" && sync -d "$1.new" && mv -f "$1.new" "$1" && sync -d "${path%/*}"
}

put() { # FILE TEXT: on a full disk, it writes into the block of that file or of a spare one
  replace "$1" "$2" 2>/dev/null && return
  rm -f "$1.new"
  for file in "$1" */spare-*; do
    [ -s "$file" ] || continue
    printf '%s\n' "$2" 1<>"$file" && sync -d "$file" && { [ "$file" = "$1" ] || mv -f "$file" "$1"; } &&
      sync -d "${path%/*}" && return
  done
  rm -f -- */reserve
  replace "$1" "$2"
}

armed() {
  for marker in */armed; do [ ! -e "$marker" ] || echo "${marker%/armed}"; done
}

any() { # FILE: whether an unconfirmed change has it
  for each in $changes; do [ ! -e "$each/$1" ] || return 0; done
  return 1
}

lines() { # FILE: its lines in all unconfirmed changes
  for each in $changes; do cat "$each/$1"; done | sort -u
}

runs_pods() { # CHANGE
  while read -r unit; do systemctl is-active --quiet -- "$unit" || return 1; done <"$1/watched"
  [ ! -e "$1/supervised" ] || grep -qsx kubelet /proc/[0-9]*/comm
}

lacks_memory() { # less than 100 MB
  grep -qsE '^MemAvailable: +[0-9]{1,5} kB' /proc/meminfo
}

reboot_host() { # a host without memory cannot stop its units in order
  lacks_memory || exec systemctl reboot
  timeout 60 systemctl reboot --force && exit 0
  for key in s u b; do echo $key >/proc/sysrq-trigger && sleep 5; done
  exit 1
}

is_shutting_down() {
  [ "$system" = stopping ] || [ "$(busctl --timeout=2 --auto-start=no get-property org.freedesktop.login1 \
    /org/freedesktop/login1 org.freedesktop.login1.Manager PreparingForShutdown 2>/dev/null)" = 'b true' ]
}

has_new_words() { # whether the kernel has the new arguments; GRUB may have skipped the trial and started its own entry
  words=$(lines new-words 2>/dev/null)
  [ -n "$words" ] && printf '%s\n' "$words" | while read -r word; do
    case " $(cat /proc/cmdline) " in *" ${word#?} "*) sign=+ ;; *) sign=- ;; esac
    [ "$word" = "$sign${word#?}" ] || exit 1
  done
}

trial_state() { # "running" or "failed", once the host has booted for a trial
  { [ -e trial ] && read -r from word <trial && [ "$from" != "$boot" ]; } || return 0
  [ -e /boot/grub/nodewright.cfg ] || [ -e left-trial ] || return 0
  if grep -qF "nodewright.trial=$word" /proc/cmdline; then echo running; elif ! has_new_words; then echo failed; fi
}

leave_trial() { # once, because the undo may not get far under the new arguments
  [ ! -e left-trial ] || { read -r from <left-trial && [ "$from" = "$boot" ]; } || return 0
  lacks_memory || keep_journal
  put left-trial "$boot"
  # Ubuntu would start the trial again if it has not seen this boot finish.
  ! grep -qs '^prev_entry=.' /boot/grub/grubenv || timeout 60 grub-editenv /boot/grub/grubenv unset prev_entry
  reboot_host
}

has_time() { # CHANGE: counts the time since the last run
  read -r period left patience seen at held <"$1/clock" || return 1
  passed=10
  [ "$seen" != "$boot" ] || passed=$((now - at))
  if [ -n "$stopping" ]; then
    :
  elif [ -n "$busy" ] && [ "$patience" -gt 0 ]; then
    patience=$((patience - passed))
    waits=yes
  elif [ "$held" = "$boot" ] && runs_pods "$1"; then
    left=$((left + passed > period ? period : left + passed))
  else
    left=$((left - passed))
  fi
  put "$1/clock" "$period $left $patience $boot $now $held" || [ "$seen" = "$boot" ] || left=$((left - now))
  [ "$left" -gt 0 ]
}

keep_journal() { # without the frames of a Go panic, which would bury its message
  for change in $changes; do
    [ ! -e "$change/journal" ] || continue
    replace "$change/journal" "$(while read -r unit; do
      timeout 60 journalctl --no-pager --quiet --lines=100 --unit="$unit" 2>&1 |
        grep -vE '\]: ([[:space:]]+[^ ]+\.(go|s):[0-9]+( .*)?|[^ ]+\(.*\))$'
    done <"$change/watched"
    for log in /var/lib/rancher/*/agent/logs/kubelet.log /var/lib/rancher/*/agent/containerd/containerd.log; do
      [ ! -f "$log" ] || tail -n 100 "$log"
    done)"
  done
}

run_steps() { # newest first
  rm -f -- */reserve
  for step in $(for change in $changes; do ls -d "$change"/steps/*.sh 2>/dev/null; done | sort -t/ -k3 -r); do
    reboots=$reboots sh -e "$step" </dev/null 8<&- 9<&-
    code=$?
    [ $code != $later ] || [ -z "$reboots" ] || continue
    [ $code = 0 ] || put "${step%%/*}/failed" "$(cat "${step%%/*}/failed" 2>/dev/null; head -n 1 "$step")"
    rm -f "$step" && sync -d "${step%/*}"
  done
}

restart_services() {
  services=$(lines services)
  [ -z "$services" ] || systemctl daemon-reload
  printf '%s\n' "$services" | while read -r unit; do
    [ -n "$unit" ] || continue
    systemctl reset-failed -- "$unit"
    timeout 300 systemctl restart -- "$unit" </dev/null
  done
  lines watched | while read -r unit; do
    systemctl is-active --quiet -- "$unit" || { systemctl reset-failed -- "$unit"; systemctl start --no-block -- "$unit"; }
  done
}

finish() {
  for change in $changes; do
    put "$change/why" "$why" && mv -f "$change/armed" "$change/reverted" && sync -d "$change" || exit 1
  done
  rm -f trial left-trial rebooted reverting && sync -d . || exit 1
  rm -f $units/*.target.wants/nodewright-revert.timer $units/nodewright-revert.timer $units/nodewright-revert.service
  systemctl stop --no-block nodewright-revert.timer
  exit 0
}

[ -w /etc ] || LIBMOUNT_FSTAB=/dev/null mount -o remount,rw /
exec 8<$units 9</ # the lock of these files, and that of the agents
flock 8 && cd /etc/nodewright-revert || exit 1
read -r boot </proc/sys/kernel/random/boot_id
read -r now _ </proc/uptime
now=${now%.*}
system=$(systemctl is-system-running)
changes=$(armed) why='' busy='' waits='' stopping='' reboots=''
[ -n "$changes" ] || finish
flock -n 9 || busy=yes
! is_shutting_down || stopping=yes

for change in $changes; do has_time "$change" || why=expired; done
trial=$(trial_state)
[ "$trial" != failed ] || why=trial
for change in $changes; do [ "$trial" != running ] || [ -e "$change/came-up" ] || put "$change/came-up" ''; done
if [ -e reverting ]; then
  read -r why <reverting
else
  [ -n "$why" ] || exit 0
  put reverting "$why" # even without this marker, the undo may make the disk writable again
fi
# An agent at work ends first, and file systems get some time to be mounted.
[ -z "$waits$stopping" ] || exit 0
[ "$system" != initializing ] || [ "$now" -gt 120 ] || exit 0

[ "$trial" != running ] || leave_trial
lacks_memory || keep_journal
if [ -e rebooted ] && read -r from <rebooted && [ "$from" != "$boot" ]; then
  run_steps
  finish
fi
# A failed trial has already booted the earlier arguments.
if [ -e rebooted ] || [ "$system" = maintenance ] || [ "$system" = initializing ] ||
  { any reboot && { { [ "$why" != trial ] && [ "$trial" != failed ]; } || any more; }; }; then
  reboots=yes
fi
run_steps
if [ -n "$reboots" ]; then
  put rebooted "$boot" && reboot_host
  exit 1
fi
restart_services 8<&- 9<&-
finish

#!/bin/sh
# Keep one comment on a GitHub pull request up to date with a job's report.
#
# Usage: comment.sh NUMBER KEY FILE
# KEY tells this job's comment from those of other jobs, which have the same author. Without FILE,
# the comment says that there is no report, so that the one of an earlier commit does not stay.
# A failure is only a warning, because a pull request from a fork cannot get comments.
set -eu

number=$1 file=$3
mark="<!-- provision $(printf %s "$2" | cksum | cut -d' ' -f1) -->"
issues=repos/$GITHUB_REPOSITORY/issues

body() {
  printf '%s\n\n' "$mark"
  if [ -s "$file" ]; then
    cat -- "$file"
  else
    printf '%s\n' "## Failed: there is no report" "" "The job has ended before the rehearsal could write it."
  fi
}

publish() {
  # A person can quote the mark, but cannot write as a bot.
  own=".[] | select(.user.type == \"Bot\" and (.body | startswith(\"$mark\"))) | .id"
  comments=$(gh api --paginate "$issues/$number/comments" --jq "$own") || return
  if [ -n "$comments" ]; then
    body | gh api --silent --method PATCH "$issues/comments/${comments%%[!0-9]*}" --field body=@-
  else
    body | gh api --silent --method POST "$issues/$number/comments" --field body=@-
  fi
}

publish || echo "::warning::The report is only in the job's summary, because the job cannot comment."

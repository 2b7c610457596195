function __cluster_complete
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -l typed (commandline --current-token --cut-at-cursor | string unescape)
    COMPLETE=fish cluster -- $words "$typed" 2>/dev/null
end

complete --command cluster --exclusive --keep-order --arguments '(__cluster_complete)'

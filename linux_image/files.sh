#!/bin/sh
# Functions that put the VM's files into the image's file system. See linux_image/runtime.py.
#
# A file is put in once, so that the disk keeps what the program makes of it. The store has a record
# of each: a folder that is named by the digest of what was given, with these entries.
#   target    a symbolic link to the file's place
#   original  a hard link to the file that the image has there, if any
#   content   the new file, until it has been moved to its place
# A record appears and disappears by a rename, so the next boot finishes what a crash has cut short.

store=/data/.hvlab-files

# Sets $target to the place of the path $1, following symbolic links as the program would.
# Missing folders are created for the owner of the file $2, who can then rename files in them.
find_target() {
    target=/data rest=$1/ links_left=40
    while [ -n "$rest" ]; do
        part=${rest%%/*} rest=${rest#*/}
        case $target/$part in
        */ | */. | /data/..) continue ;;
        */..) target=${target%/*} && continue ;;
        /data/dev | /data/proc | /data/sys) problem="leads to /$part" && return 1 ;;
        esac
        if [ -L "$target/$part" ]; then
            problem="has a loop of symbolic links"
            [ $((links_left -= 1)) -ge 0 ] || return
            rest=$(readlink "$target/$part")/$rest
            case $rest in /*) target=/data ;; esac
            continue
        fi
        target=$target/$part
        [ -n "$rest" ] && [ ! -d "$target" ] || continue
        problem="needs a folder at ${target#/data}"
        mkdir "$target" && chown "$(stat -c %u:%g "$2")" "$target" || return
    done
    problem="is a folder"
    [ ! -d "$target" ] || return
    problem="leads to ${target#/data}, as another of the VM's files does"
    for other in "$store"/*.record; do
        # shellcheck disable=SC3013 # BusyBox has this operator
        [ ! "$other/target" -ef "$target" ] || return
    done
}

# Records that the file $3 is to be put at the path $2, under the digest $1.
add_record() {
    if ! find_target "$2" "$3"; then
        echo "hvlab: $2 $problem in the image: give that file another path"
        return 1
    fi
    rm -rf $store/new && mkdir $store/new && ln -s "$target" $store/new/target || return
    [ ! -e "$target" ] || ln "$target" $store/new/original || return
    if [ -f "$store/$1" ]; then # up to 0.9.0, this was mounted, and has the program's writes
        ln "$store/$1" $store/new/content
    else
        cp -p "$3" $store/new/content
    fi || return
    sync $store/new/content && mv $store/new "$store/$1.record"
}

# Returns the place of the record $1 to what the image has there.
remove_record() {
    target=$(readlink "$1/target")
    if [ -L "$target" ] || [ ! -d "$target" ]; then # a folder there is the program's own
        rm -f "$target" || return
        if [ -e "$1/original" ]; then
            mkdir -p "${target%/*}" && ln "$1/original" "$target" || return
        fi
    fi
    rm -rf $store/new && mv "$1" $store/new && rm -rf $store/new
}

# $1 is the archive of the VM's files, which does not exist if it has none.
install_files() {
    : >/run/file-names
    if [ -e "$1" ]; then
        tar -xmzf "$1" -C /run || return
        [ -d $store ] || mkdir -m 700 $store || return
    fi
    wanted=
    while read -r _ digest _; do wanted="$wanted $store/$digest.record"; done </run/file-names
    for record in "$store"/*.record; do
        case "$wanted " in *" $record "*) continue ;; esac
        [ ! -d "$record" ] || remove_record "$record" || return
    done
    while IFS= read -r line; do
        number=${line%% *} line=${line#* }
        digest=${line%% *} path=${line#* }
        record=$store/$digest.record
        [ -d "$record" ] || add_record "$digest" "$path" "/run/file-$number" || return
        [ ! -e "$record/content" ] || mv "$record/content" "$(readlink "$record/target")" || return
    done </run/file-names
    for entry in "$store"/*; do
        case $entry in *.record) ;; *) [ ! -e "$entry" ] || rm -rf "$entry" ;; esac
    done
}
